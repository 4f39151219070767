apiVersion: v1
kind: NodeList
items:
  - metadata:
      name: sp0-n0
      labels: {pool: a3}
      annotations: &a3-chips
        baseDeviceInfos: >-
          {"Ascend910-0":{}, "Ascend910-1":{}, "Ascend910-2":{}, "Ascend910-3":{}, "Ascend910-4":{},
          "Ascend910-5":{}, "Ascend910-6":{}, "Ascend910-7":{}, "Ascend910-8":{}, "Ascend910-9":{},
          "Ascend910-10":{}, "Ascend910-11":{}, "Ascend910-12":{}, "Ascend910-13":{},
          "Ascend910-14":{}, "Ascend910-15":{}}
    spec: &gang {taints: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]}
    status: &a3
      capacity: &a3-size {cpu: 192, ephemeral-storage: 480Gi, memory: 1536Gi, pods: 110, huawei.com/Ascend910: 16}
      allocatable: *a3-size
  - {metadata: {name: sp0-n1, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp0-n2, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp0-n3, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp0-n4, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp0-n5, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n0, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n1, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n2, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n3, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n4, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
  - {metadata: {name: sp1-n5, labels: {pool: a3}, annotations: *a3-chips}, spec: *gang, status: *a3}
---
# ClusterD's device report, shortened to health and network position.
apiVersion: v1
kind: ConfigMap
metadata: {name: cluster-info-device-0, namespace: mindx-dl}
data:
  cluster-info-device-0: |
    {
      "mindx-dl-deviceinfo-sp0-n0": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp0-n1": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp0-n2": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp0-n3": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp0-n4": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp0-n5": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 0},
      "mindx-dl-deviceinfo-sp1-n0": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 1},
      "mindx-dl-deviceinfo-sp1-n1": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 1},
      "mindx-dl-deviceinfo-sp1-n2": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": "Ascend910-3"}, "SuperPodID": 1},
      "mindx-dl-deviceinfo-sp1-n3": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 1},
      "mindx-dl-deviceinfo-sp1-n4": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 1},
      "mindx-dl-deviceinfo-sp1-n5": {"DeviceList": {"huawei.com/Ascend910-Unhealthy": ""}, "SuperPodID": 1}
    }
