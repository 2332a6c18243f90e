# The users of the tests against a secured server. Each has only the permissions that its role needs.
users:
  - name: admin
    password: admin-secret
    type: Super
  - name: producer
    password: producer-secret
    policies:
      - {resources: ["Topic:Secured*"], actions: [Pub]}
  - name: consumer
    password: consumer-secret
    policies:
      - {resources: ["Topic:Secured*", "Group:Secured*"], actions: [Sub]}
  - name: replier
    password: replier-secret
    policies:
      - {resources: ["Topic:DefaultCluster_REPLY_TOPIC"], actions: [Pub]}
  - name: tracing-producer
    password: tracing-producer-secret
    policies:
      - {resources: ["Topic:Secured*", "Topic:RMQ_SYS_TRACE_TOPIC"], actions: [Pub]}
  - name: tracing-consumer
    password: tracing-consumer-secret
    policies:
      - {resources: ["Topic:Secured*", "Group:Secured*"], actions: [Sub]}
      - {resources: ["Topic:RMQ_SYS_TRACE_TOPIC"], actions: [Pub]}
