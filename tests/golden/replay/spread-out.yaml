apiVersion: springtide.io/v1alpha1
kind: Replay
summary: '6 of 10 pods differ between binpack/binpack and spread/spread: 2 placed only under binpack/binpack and 4 on another node. Under spread/spread, 2 fewer pods are placed and as many nodes are in use.'
isSame: false
policy: binpack/binpack
against: spread/spread
pods: 10
runs:
- policy: binpack/binpack
  placed: 10
  refused: 0
  reasons: []
  nodesInUse: 4
  emptied: []
  families:
  - family: NVIDIA
    devices: 12
    inUse: 11
    memoryMib: 276336
    memoryUsedMib: 232224
    cores: 1200
    coresUsed: 980
    freeMib: 44112
    unusableMib: 26841
    fragmentation: 0.6085
- policy: spread/spread
  placed: 8
  refused: 2
  reasons:
  - reason: CardInsufficientMemory
    pods: 2
  nodesInUse: 4
  emptied: []
  families:
  - family: NVIDIA
    devices: 12
    inUse: 6
    memoryMib: 276336
    memoryUsedMib: 48000
    cores: 1200
    coresUsed: 180
    freeMib: 228336
    unusableMib: 57084
    fragmentation: 0.25
- policy: recorded
  placed: 8
  refused: 2
  reasons:
  - reason: waits for a node
    pods: 2
  nodesInUse: 4
  emptied: []
  families:
  - family: NVIDIA
    devices: 12
    inUse: 6
    memoryMib: 276336
    memoryUsedMib: 48000
    cores: 1200
    coresUsed: 180
    freeMib: 228336
    unusableMib: 57084
    fragmentation: 0.25
changes:
  placed: 0
  refused: 2
  node: 4
  devices: 0
differences:
- pod: team-chat/chat-1
  order: 4
  created: '2026-11-30T06:13:05Z'
  change: Node
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-1
    devices:
    - family: NVIDIA
      positions:
      - 3
    reason: ''
    refusals: []
  - policy: spread/spread
    node: gpu-a10-2
    devices:
    - family: NVIDIA
      positions:
      - 3
    reason: ''
    refusals: []
  - policy: recorded
    node: gpu-a10-2
    devices:
    - family: NVIDIA
      positions:
      - 0
    reason: ''
    refusals: []
- pod: team-chat/chat-2
  order: 5
  created: '2026-11-30T06:16:05Z'
  change: Node
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-1
    devices:
    - family: NVIDIA
      positions:
      - 2
    reason: ''
    refusals: []
  - policy: spread/spread
    node: gpu-a10-3
    devices:
    - family: NVIDIA
      positions:
      - 3
    reason: ''
    refusals: []
  - policy: recorded
    node: gpu-a10-3
    devices:
    - family: NVIDIA
      positions:
      - 0
    reason: ''
    refusals: []
- pod: team-chat/chat-4
  order: 7
  created: '2026-11-30T06:22:05Z'
  change: Node
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-1
    devices:
    - family: NVIDIA
      positions:
      - 1
    reason: ''
    refusals: []
  - policy: spread/spread
    node: gpu-a10-2
    devices:
    - family: NVIDIA
      positions:
      - 2
    reason: ''
    refusals: []
  - policy: recorded
    node: gpu-a10-2
    devices:
    - family: NVIDIA
      positions:
      - 1
    reason: ''
    refusals: []
- pod: team-chat/chat-5
  order: 8
  created: '2026-11-30T06:25:05Z'
  change: Node
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-1
    devices:
    - family: NVIDIA
      positions:
      - 1
    reason: ''
    refusals: []
  - policy: spread/spread
    node: gpu-a10-3
    devices:
    - family: NVIDIA
      positions:
      - 2
    reason: ''
    refusals: []
  - policy: recorded
    node: gpu-a10-3
    devices:
    - family: NVIDIA
      positions:
      - 1
    reason: ''
    refusals: []
- pod: team-lab/tune-0
  order: 9
  created: '2026-11-30T06:41:18Z'
  change: Refused
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-2
    devices:
    - family: NVIDIA
      positions:
      - 0
      - 1
      - 2
      - 3
    reason: ''
    refusals: []
  - policy: spread/spread
    node: ''
    devices: []
    reason: CardInsufficientMemory
    refusals:
    - reason: CardInsufficientMemory
      nodes: 3
      devices: 6
      isLasting: false
    - reason: AllocatedCardsInsufficientRequest
      nodes: 3
      devices: 6
      isLasting: false
    - reason: node unregistered
      nodes: 1
      devices: 0
      isLasting: true
  - policy: recorded
    node: ''
    devices: []
    reason: waits for a node
    refusals:
    - reason: waits for a node
      nodes: 0
      devices: 0
      isLasting: false
- pod: team-lab/tune-1
  order: 10
  created: '2026-11-30T06:41:18Z'
  change: Refused
  decisions:
  - policy: binpack/binpack
    node: gpu-a10-3
    devices:
    - family: NVIDIA
      positions:
      - 0
      - 1
      - 2
      - 3
    reason: ''
    refusals: []
  - policy: spread/spread
    node: ''
    devices: []
    reason: CardInsufficientMemory
    refusals:
    - reason: CardInsufficientMemory
      nodes: 3
      devices: 6
      isLasting: false
    - reason: AllocatedCardsInsufficientRequest
      nodes: 3
      devices: 6
      isLasting: false
    - reason: node unregistered
      nodes: 1
      devices: 0
      isLasting: true
  - policy: recorded
    node: ''
    devices: []
    reason: waits for a node
    refusals:
    - reason: waits for a node
      nodes: 0
      devices: 0
      isLasting: false
apart: []
notEvaluated: []
problems: []
input:
  objects: 18
  kinds:
    Node: 4
    Pod: 14
  nodes: 4
  pods: 14
  skipped: 0
  notes:
  - 3 pods are DaemonSet or static pods and stay on their nodes.
  - 1 pod is finished and is skipped.
  - '2 pods request no devices: binpack and spread score only devices, so such pods get the first node that fits; --devices-only leaves them where they are.'
