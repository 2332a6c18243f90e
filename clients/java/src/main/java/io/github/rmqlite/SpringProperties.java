package io.github.rmqlite;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Function;

/** The properties from which RocketMQ's Spring integrations read the server's addresses and credentials. Needs no Spring class. */
final class SpringProperties {
    /** Enables the v5 starter's simple consumer, so it is overridden but never added. */
    static final String SIMPLE_CONSUMER = "rocketmq.simple-consumer.endpoints";
    /** Carries the value for {@link #SIMPLE_CONSUMER} into the application's environment. */
    static final String GRPC_ENDPOINT = "rmq-lite.grpc-endpoint";
    static final Map<String, Function<RmqLite, String>> ADDRESSES = new LinkedHashMap<>();
    /** The prefixes of the properties {@code access-key} and {@code secret-key}. */
    private static final String[] SIGNING = {"rocketmq.producer", "rocketmq.consumer", "rocketmq.pull-consumer",
        "rocketmq.push-consumer", "rocketmq.simple-consumer", "spring.cloud.stream.rocketmq.binder"};

    static {
        ADDRESSES.put("rocketmq.name-server", RmqLite::nameServer);
        ADDRESSES.put("spring.cloud.stream.rocketmq.binder.name-server", RmqLite::nameServer);
        ADDRESSES.put("rocketmq.producer.endpoints", RmqLite::grpcEndpoint);
        ADDRESSES.put(GRPC_ENDPOINT, RmqLite::grpcEndpoint);
        ADDRESSES.put("rocketmq.push-consumer.endpoints", RmqLite::grpcEndpoint);
    }

    private SpringProperties() {}

    /** Returns the properties for a server, without those for addresses that it lacks. */
    static Map<String, String> of(RmqLite server) {
        Map<String, String> properties = new LinkedHashMap<>();
        ADDRESSES.forEach((name, address) -> properties.compute(name, (key, absent) -> address.apply(server)));
        if (server.accessKey() != null && server.secretKey() != null) {
            for (String prefix : SIGNING) {
                properties.put(prefix + ".access-key", server.accessKey());
                properties.put(prefix + ".secret-key", server.secretKey());
            }
        }
        return properties;
    }
}
