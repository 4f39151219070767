apiVersion: springtide.io/v1alpha1
kind: Profiles
summary: '3 device profiles: 2 with mismatched nodes.'
agrees: false
profiles:
- name: l4-4x
  source: examples/device-profiles/profiles.yaml:1
  verdict: Mismatch
  why: 'on l4-3 NVIDIA devices: count is 3, expected 4'
  devices: 4 × NVIDIA-NVIDIA L4
  nodeSelector: node.kubernetes.io/instance-type=gpu.l4.4x
  homogeneity: Strict
  onMismatch: Quarantine
  registrationTimeoutS: 600.0
  degraded: ''
  nodes:
  - node: l4-1
    verdict: Verified
    why: ''
  - node: l4-2
    verdict: Verified
    why: ''
  - node: l4-3
    verdict: Mismatch
    why: 'NVIDIA devices: count is 3, expected 4'
  - node: l4-4
    verdict: Unregistered
    why: no NVIDIA devices are registered
- name: l4-8x
  source: examples/device-profiles/profiles.yaml:10
  verdict: Exceeds
  why: 'on l4-big-1 NVIDIA device 0: memoryMiB is 24064, expected 23034, and 7 more differ'
  devices: 8 × NVIDIA-NVIDIA L4
  nodeSelector: node.kubernetes.io/instance-type=gpu.l4.8x
  homogeneity: Strict
  onMismatch: Report
  registrationTimeoutS: 600.0
  degraded: ''
  nodes:
  - node: l4-big-1
    verdict: Exceeds
    why: 'NVIDIA device 0: memoryMiB is 24064, expected 23034, and 7 more differ'
- name: t4-1x
  source: examples/device-profiles/profiles.yaml:25
  verdict: Malformed
  why: 'on t4-1 device registration malformed: hami.io/node-nvidia-register: [0].devmem is the string "much", not an integer'
  devices: 1 × NVIDIA-Tesla T4
  nodeSelector: node.kubernetes.io/instance-type=gpu.t4.1x
  homogeneity: Strict
  onMismatch: Quarantine
  registrationTimeoutS: 600.0
  degraded: ''
  nodes:
  - node: t4-1
    verdict: Malformed
    why: 'device registration malformed: hami.io/node-nvidia-register: [0].devmem is the string "much", not an integer'
input:
  objects: 9
  kinds:
    DeviceProfile: 3
    Node: 6
  nodes: 6
  pods: 0
  skipped: 0
  notes: []
problems: []
