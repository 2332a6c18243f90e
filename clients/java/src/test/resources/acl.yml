users:
  - name: app
    policies:
      - {resource: Topic:orders, actions: [Pub]}
