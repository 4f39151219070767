apiVersion: springtide.io/v1alpha1
kind: ReplicasConfiguration
application: {events: "http://127.0.0.1:8081/events"}
