# Reclaim: training borrows the NPUs of the inference queue until a peak needs them.
apiVersion: scheduling.volcano.sh/v1beta1
kind: Queue
metadata: {name: inference}
spec:
  weight: 1
  reclaimable: false
  deserved: {huawei.com/Ascend910: 48} # The peak demand.
---
apiVersion: scheduling.volcano.sh/v1beta1
kind: Queue
metadata: {name: training}
spec:
  weight: 1
  reclaimable: true
  deserved: {huawei.com/Ascend910: 16}
