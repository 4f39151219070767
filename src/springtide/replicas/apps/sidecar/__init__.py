"""The sidecar of `springtide replicas run`, for applications that cannot embed the library."""
