"""The formats of Huawei's MindCluster: ConfigMaps, labels, annotations and `init-params`."""
