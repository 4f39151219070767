apiVersion: springtide.io/v1alpha1
kind: Why
fits: false
pods:
- pods:
  - team-a/train-0
  - team-a/train-1
  state: Waiting
  fits: false
  node: ''
  answer: 'It needs a new node: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested.'
  chain: 'It needs a new node: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested. On 2 nodes: all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested; devices used by team-c/pretrain-0, team-c/pretrain-1. On 2 nodes: no NVIDIA device is registered. On node gpu-h100-1: all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 72 GiB requested; devices used by team-d/finetune-0. There is 1 other reason. Smallest change: add 1 more node to group a100-80g (2 → 3); then it fits on a new node of a100-80g.'
  message: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory. preemption: 0/6 nodes are available: 6 No preemption victims found for incoming pod.'
  lastMessage: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory.'
  verdicts:
  - nodes:
    - gpu-a100-1
    - gpu-a100-2
    fits: false
    rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    sentence: 'all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested; devices used by team-c/pretrain-0, team-c/pretrain-1'
    devices: []
  - nodes:
    - cpu-large-1
    - cpu-large-2
    fits: false
    rule: NVIDIA
    reason: node unregistered
    sentence: no NVIDIA device is registered
    devices: []
  - nodes:
    - gpu-h100-1
    fits: false
    rule: NVIDIA
    reason: 4/4 CardInsufficientMemory
    sentence: 'all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 72 GiB requested; devices used by team-d/finetune-0'
    devices: []
  - nodes:
    - gpu-t4-1
    fits: false
    rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    sentence: 'all 8 devices lack memory: largest free is 15 GiB, 72 GiB requested'
    devices: []
  changes:
  - kind: AddNode
    text: add 1 more node to group a100-80g (2 → 3)
    subject: a100-80g
    before: '2'
    after: '3'
    node: a new node of a100-80g
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: AddNode
    text: add 1 more node to group h100 (1 → 2)
    subject: h100
    before: '1'
    after: '2'
    node: a new node of h100
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: AskLess
    text: 'request nvidia.com/gpumem: 15360 instead of 73728'
    subject: nvidia.com/gpumem
    before: '73728'
    after: '15360'
    node: gpu-t4-1
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: ReleaseDevices
    text: stop team-c/pretrain-0 to free devices
    subject: gpu-a100-1
    before: ''
    after: ''
    node: gpu-a100-1
    pods:
    - team-c/pretrain-0
    moves: []
    command: ''
    pool: ''
  groups:
  - group: t4
    reason: 8/8 CardInsufficientMemory
    detail: 73728 MiB requested, 15360 MiB per card
  - group: cpu-large
    reason: node unregistered
    detail: none of its 2 nodes has registered devices of NVIDIA
  remedy: ''
  gang: null
  wants:
    pods: 1
    resource: nvidia.com/gpu
    amount: 3
    model: ''
    text: 3 GPUs with 72 GiB
  obstacle:
    kind: Conflict
    text: 'on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested'
    nodes: 3
    node: gpu-a100-1
    resource: ''
    requested: 0
    free: 0
    allocatable: 0
    group: ''
    limit: ''
    fault: ''
    evidence:
    - On gpu-a100-1, the devices are used by team-c/pretrain.
    - 'Other nodes: 1 with other devices, 2 without its devices.'
  overdue: null
  failure: ''
  wasted: null
- pods:
  - team-b/big-0
  state: Waiting
  fits: false
  node: ''
  answer: 'It fits no node: on 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested.'
  chain: 'It fits no node: on 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested. On 3 nodes: all 8 devices lack memory: largest free is 15 GiB, 90000 MiB requested. On 2 nodes: no NVIDIA device is registered. On node gpu-h100-1: all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 90000 MiB requested. Smallest change: request nvidia.com/gpumem: 81920 instead of 90000; then it fits on a new node of a100-80g.'
  message: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory. preemption: 0/6 nodes are available: 6 No preemption victims found for incoming pod.'
  lastMessage: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory.'
  verdicts:
  - nodes:
    - gpu-a100-1
    - gpu-a100-2
    - gpu-t4-1
    fits: false
    rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    sentence: 'all 8 devices lack memory: largest free is 15 GiB, 90000 MiB requested'
    devices: []
  - nodes:
    - cpu-large-1
    - cpu-large-2
    fits: false
    rule: NVIDIA
    reason: node unregistered
    sentence: no NVIDIA device is registered
    devices: []
  - nodes:
    - gpu-h100-1
    fits: false
    rule: NVIDIA
    reason: 4/4 CardInsufficientMemory
    sentence: 'all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 90000 MiB requested'
    devices: []
  changes:
  - kind: AskLess
    text: 'request nvidia.com/gpumem: 81920 instead of 90000'
    subject: nvidia.com/gpumem
    before: '90000'
    after: '81920'
    node: a new node of a100-80g
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: AskLess
    text: 'request nvidia.com/gpumem: 15360 instead of 90000'
    subject: nvidia.com/gpumem
    before: '90000'
    after: '15360'
    node: gpu-t4-1
    pods: []
    moves: []
    command: ''
    pool: ''
  groups:
  - group: a100-80g
    reason: 8/8 CardInsufficientMemory
    detail: 90000 MiB requested, 81920 MiB per card
  - group: h100
    reason: 4/4 CardInsufficientMemory
    detail: 90000 MiB requested, 81559 MiB per card
  - group: t4
    reason: 8/8 CardInsufficientMemory
    detail: 90000 MiB requested, 15360 MiB per card
  - group: cpu-large
    reason: node unregistered
    detail: none of its 2 nodes has registered devices of NVIDIA
  remedy: ''
  gang: null
  wants:
    pods: 1
    resource: nvidia.com/gpu
    amount: 1
    model: ''
    text: 1 GPU with 90000 MiB
  obstacle:
    kind: WrongDevices
    text: 'on 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested'
    nodes: 4
    node: gpu-a100-1
    resource: ''
    requested: 0
    free: 0
    allocatable: 0
    group: ''
    limit: ''
    fault: ''
    evidence:
    - 'Other nodes: 2 without its devices.'
  overdue: null
  failure: ''
  wasted: null
- pods:
  - team-b/svc-0
  state: Waiting
  fits: false
  node: ''
  answer: 'It needs a new node: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested.'
  chain: 'It needs a new node: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested. On 2 nodes: all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested; devices used by team-c/pretrain-0, team-c/pretrain-1. On 2 nodes: no NVIDIA device is registered. On node gpu-h100-1: all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 64 GiB requested; devices used by team-d/finetune-0. There is 1 other reason. Smallest change: add 1 more node to group a100-80g (2 → 3); then it fits on a new node of a100-80g.'
  message: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory. preemption: 0/6 nodes are available: 6 No preemption victims found for incoming pod.'
  lastMessage: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory.'
  verdicts:
  - nodes:
    - gpu-a100-1
    - gpu-a100-2
    fits: false
    rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    sentence: 'all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested; devices used by team-c/pretrain-0, team-c/pretrain-1'
    devices: []
  - nodes:
    - cpu-large-1
    - cpu-large-2
    fits: false
    rule: NVIDIA
    reason: node unregistered
    sentence: no NVIDIA device is registered
    devices: []
  - nodes:
    - gpu-h100-1
    fits: false
    rule: NVIDIA
    reason: 4/4 CardInsufficientMemory
    sentence: 'all 4 devices lack memory: largest free is 16023 MiB of 81559 MiB, 64 GiB requested; devices used by team-d/finetune-0'
    devices: []
  - nodes:
    - gpu-t4-1
    fits: false
    rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    sentence: 'all 8 devices lack memory: largest free is 15 GiB, 64 GiB requested'
    devices: []
  changes:
  - kind: AddNode
    text: add 1 more node to group a100-80g (2 → 3)
    subject: a100-80g
    before: '2'
    after: '3'
    node: a new node of a100-80g
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: AddNode
    text: add 1 more node to group h100 (1 → 2)
    subject: h100
    before: '1'
    after: '2'
    node: a new node of h100
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: AskLess
    text: 'request nvidia.com/gpumem: 15360 instead of 65536'
    subject: nvidia.com/gpumem
    before: '65536'
    after: '15360'
    node: gpu-t4-1
    pods: []
    moves: []
    command: ''
    pool: ''
  - kind: ReleaseDevices
    text: stop team-c/pretrain-0 to free devices
    subject: gpu-a100-1
    before: ''
    after: ''
    node: gpu-a100-1
    pods:
    - team-c/pretrain-0
    moves: []
    command: ''
    pool: ''
  groups:
  - group: t4
    reason: 8/8 CardInsufficientMemory
    detail: 65536 MiB requested, 15360 MiB per card
  - group: cpu-large
    reason: node unregistered
    detail: none of its 2 nodes has registered devices of NVIDIA
  remedy: ''
  gang: null
  wants:
    pods: 1
    resource: nvidia.com/gpu
    amount: 2
    model: ''
    text: 2 GPUs with 64 GiB
  obstacle:
    kind: Conflict
    text: 'on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested'
    nodes: 3
    node: gpu-a100-1
    resource: ''
    requested: 0
    free: 0
    allocatable: 0
    group: ''
    limit: ''
    fault: ''
    evidence:
    - On gpu-a100-1, the devices are used by team-c/pretrain.
    - 'Other nodes: 1 with other devices, 2 without its devices.'
  overdue: null
  failure: ''
  wasted: null
notEvaluated: []
extenders: []
problems: []
input:
  objects: 37
  kinds:
    Node: 6
    NodeGroups: 1
    Pod: 30
  nodes: 6
  pods: 30
  skipped: 0
  notes: []
jobs: []
waiting:
  total: 3
  devices: 9 GPUs
  jobs:
  - job: StatefulSet/team-a/train
    verdict: StartsAfterScaleUp
    answer: 'It starts after adding 1 node to a100-80g: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested.'
    remedy: ''
    pending:
    - team-a/train-0
    - team-a/train-1
    starting: 0
    queue: ''
    flavors: []
    scaleUp:
    - group: a100-80g
      nodes: 1
    shortfalls: []
    behind: ''
    provisional: null
    preemptedBy: ''
    victims: []
    created: '2026-11-30T06:41:18Z'
    wants:
    - pods: 2
      resource: nvidia.com/gpu
      amount: 3
      model: ''
      text: 3 GPUs with 72 GiB
    scheduled: 0
    cause:
      kind: ScaleUp
      text: 'On 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested.'
      pod: team-a/train-0
      obstacle:
        kind: Conflict
        text: 'on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 72 GiB requested'
        nodes: 3
        node: gpu-a100-1
        resource: ''
        requested: 0
        free: 0
        allocatable: 0
        group: ''
        limit: ''
        fault: ''
        evidence:
        - On gpu-a100-1, the devices are used by team-c/pretrain.
        - 'Other nodes: 1 with other devices, 2 without its devices.'
      key: ScaleUp Conflict
    evidence:
    - On gpu-a100-1, the devices are used by team-c/pretrain.
    - 'Other nodes: 1 with other devices, 2 without its devices.'
    advice:
    - kind: AddNode
      text: Scale up yourself (the input shows no autoscaler), for 32.77 per hour.
      command: ''
    possibleVictims: []
    place: null
    ahead: []
    mustEnd: []
    latestStart: ''
    reused: []
    overdue: null
    failure: ''
    timeline:
    - time: '2026-11-30T06:41:18Z'
      actor: ''
      object: Pod/team-a/train-0
      text: created
      count: 1
    - time: '2026-11-30T06:41:18Z'
      actor: the scheduler "hami-scheduler"
      object: Pod/team-a/train-0
      text: 'Unschedulable: "0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory."'
      count: 1
    outlook: Waiting
    withoutNewNodes: null
  - job: StatefulSet/team-b/big
    verdict: Never
    answer: 'It can never start: on 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested.'
    remedy: 'Smallest change: request nvidia.com/gpumem: 81920 instead of 90000.'
    pending:
    - team-b/big-0
    starting: 0
    queue: ''
    flavors: []
    scaleUp: []
    shortfalls: []
    behind: ''
    provisional: null
    preemptedBy: ''
    victims: []
    created: '2026-11-30T06:41:18Z'
    wants:
    - pods: 1
      resource: nvidia.com/gpu
      amount: 1
      model: ''
      text: 1 GPU with 90000 MiB
    scheduled: 0
    cause:
      kind: PodFitsNowhere
      text: 'On 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested.'
      pod: team-b/big-0
      obstacle:
        kind: WrongDevices
        text: 'on 3 nodes, all 8 devices lack memory: largest free is 80 GiB, 90000 MiB requested'
        nodes: 4
        node: gpu-a100-1
        resource: ''
        requested: 0
        free: 0
        allocatable: 0
        group: ''
        limit: ''
        fault: ''
        evidence:
        - 'Other nodes: 2 without its devices.'
      key: PodFitsNowhere WrongDevices
    evidence:
    - 'Other nodes: 2 without its devices.'
    advice:
    - kind: AskLess
      text: 'Request nvidia.com/gpumem: 81920 instead of 90000.'
      command: ''
    possibleVictims: []
    place: null
    ahead: []
    mustEnd: []
    latestStart: ''
    reused: []
    overdue: null
    failure: ''
    timeline:
    - time: '2026-11-30T06:41:18Z'
      actor: ''
      object: Pod/team-b/big-0
      text: created
      count: 1
    - time: '2026-11-30T06:41:18Z'
      actor: the scheduler "hami-scheduler"
      object: Pod/team-b/big-0
      text: 'Unschedulable: "0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory."'
      count: 1
    outlook: Never
    withoutNewNodes: null
  - job: StatefulSet/team-b/svc
    verdict: StartsAfterScaleUp
    answer: 'It starts after adding 1 node to a100-80g: on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested.'
    remedy: ''
    pending:
    - team-b/svc-0
    starting: 0
    queue: ''
    flavors: []
    scaleUp:
    - group: a100-80g
      nodes: 1
    shortfalls: []
    behind: ''
    provisional: null
    preemptedBy: ''
    victims: []
    created: '2026-11-30T06:41:18Z'
    wants:
    - pods: 1
      resource: nvidia.com/gpu
      amount: 2
      model: ''
      text: 2 GPUs with 64 GiB
    scheduled: 0
    cause:
      kind: ScaleUp
      text: 'On 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested.'
      pod: team-b/svc-0
      obstacle:
        kind: Conflict
        text: 'on 2 nodes, all 8 devices lack memory: largest free is 8 GiB of 80 GiB, 64 GiB requested'
        nodes: 3
        node: gpu-a100-1
        resource: ''
        requested: 0
        free: 0
        allocatable: 0
        group: ''
        limit: ''
        fault: ''
        evidence:
        - On gpu-a100-1, the devices are used by team-c/pretrain.
        - 'Other nodes: 1 with other devices, 2 without its devices.'
      key: ScaleUp Conflict
    evidence:
    - On gpu-a100-1, the devices are used by team-c/pretrain.
    - 'Other nodes: 1 with other devices, 2 without its devices.'
    advice:
    - kind: AddNode
      text: Scale up yourself (the input shows no autoscaler), for 32.77 per hour.
      command: ''
    possibleVictims: []
    place: null
    ahead: []
    mustEnd: []
    latestStart: ''
    reused: []
    overdue: null
    failure: ''
    timeline:
    - time: '2026-11-30T06:41:18Z'
      actor: ''
      object: Pod/team-b/svc-0
      text: created
      count: 1
    - time: '2026-11-30T06:41:18Z'
      actor: the scheduler "hami-scheduler"
      object: Pod/team-b/svc-0
      text: 'Unschedulable: "0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory."'
      count: 1
    outlook: Waiting
    withoutNewNodes: null
  causes: []
failing: []
