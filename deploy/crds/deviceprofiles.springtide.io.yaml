# Made by tools/crd.py from the records that read these documents: run `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: deviceprofiles.springtide.io
spec:
  group: springtide.io
  scope: Cluster
  names:
    kind: DeviceProfile
    listKind: DeviceProfileList
    plural: deviceprofiles
    singular: deviceprofile
    shortNames:
    - dprof
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Valid
      type: string
      jsonPath: .status.conditions[?(@.type=='Valid')].status
      priority: 0
    - name: Verified
      type: string
      jsonPath: .status.conditions[?(@.type=='Verified')].status
      priority: 0
    - name: Degraded
      type: string
      jsonPath: .status.conditions[?(@.type=='Degraded')].status
      priority: 0
    - name: Nodes
      type: integer
      jsonPath: .status.observedNodes
      priority: 0
    - name: Differ
      type: integer
      jsonPath: .status.mismatchedNodes
      priority: 0
    - name: On mismatch
      type: string
      jsonPath: .spec.onMismatch
      priority: 1
    - name: Why
      type: string
      jsonPath: .status.conditions[?(@.type=='Verified')].message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
      priority: 0
    schema:
      openAPIV3Schema:
        type: object
        description: What the nodes of a group carry before any of them exists.
        required:
        - spec
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: What the profile says.
            type: object
            properties:
              nodeSelector:
                description: Which nodes and templates of nodes it describes.
                type: object
                properties:
                  matchLabels:
                    description: Labels that a node must have.
                    maxProperties: 32
                    x-kubernetes-validations:
                    - rule: self.all(each, each.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]$')
                        && each.size() <= 317 && each.indexOf('/') <= 253)
                      message: a key is no name of a label; correct it.
                    type: object
                    additionalProperties:
                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      maxLength: 63
                      type: string
                  matchExpressions:
                    description: What else must be so of its labels.
                    maxItems: 32
                    type: array
                    items:
                      description: One of `matchExpressions`.
                      type: object
                      properties:
                        key:
                          description: The label.
                          maxLength: 317
                          pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]$
                          x-kubernetes-validations:
                          - rule: self.indexOf('/') <= 253
                            message: the prefix of the label is too long; correct it.
                          type: string
                        operator:
                          description: What is asked of it.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: Its values, for In and NotIn.
                          maxItems: 256
                          type: array
                          items:
                            pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                            maxLength: 63
                            type: string
                      required:
                      - key
                      - operator
                      x-kubernetes-validations:
                      - rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && self.values.size()
                          > 0)
                        message: In and NotIn need values, Exists and DoesNotExist have none.
                        fieldPath: .values
                x-kubernetes-validations:
                - rule: (has(self.matchLabels) && self.matchLabels.size() > 0) || (has(self.matchExpressions)
                    && self.matchExpressions.size() > 0)
                  message: this selects every node; add matchLabels or matchExpressions.
              devices:
                description: Equal devices, one entry each kind, in the order of registration.
                maxItems: 64
                x-kubernetes-validations:
                - rule: self.map(each, each.count).sum() <= 1024
                  message: a node has 1024 devices at most; correct the counts.
                minItems: 1
                type: array
                items:
                  description: Equal devices of one vendor.
                  type: object
                  properties:
                    vendor:
                      description: The device family.
                      minLength: 1
                      maxLength: 253
                      type: string
                      enum:
                      - Ascend
                      - DCU
                      - NVIDIA
                    count:
                      description: How many such devices a node has.
                      minimum: 1
                      maximum: 1024
                      type: integer
                    slots:
                      description: How many containers may share one.
                      minimum: 0
                      maximum: 2147483647
                      type: integer
                    memoryMiB:
                      description: Memory of one, in MiB.
                      minimum: 0
                      maximum: 2147483647
                      type: integer
                    cores:
                      description: Compute of one, in percent; of an NPU its AI cores.
                      minimum: 0
                      maximum: 2147483647
                      type: integer
                      default: 100
                    type:
                      description: As the device plugin registers it.
                      minLength: 1
                      maxLength: 253
                      type: string
                    mode:
                      enum:
                      - hami-core
                      - mig
                      - mps
                      description: How one is shared; without it, as the vendor's plugin does unless told
                        otherwise.
                      type: string
                    numa:
                      description: 'NUMA node: one value for all, or one a device; -1 where it is not
                        known.'
                      maxItems: 1024
                      type: array
                      items:
                        minimum: -1
                        maximum: 2147483647
                        type: integer
                    network:
                      description: 'Number of the fast network: one value for all, or one a device.'
                      maxItems: 1024
                      type: array
                      items:
                        minimum: 0
                        maximum: 2147483647
                        type: integer
                    migGeometries:
                      description: The instance shapes of mode mig.
                      maxItems: 64
                      type: array
                      items:
                        description: One instance shape, in the words of the device plugin's registration.
                        type: object
                        properties:
                          name:
                            description: Such as 1g.10gb.
                            minLength: 1
                            maxLength: 253
                            type: string
                          memoryMB:
                            description: Memory of an instance, in MiB.
                            minimum: 1
                            maximum: 2147483647
                            type: integer
                          core:
                            description: Compute of an instance, in percent of the device.
                            minimum: 0
                            maximum: 2147483647
                            type: integer
                          sliceCount:
                            description: Slices of the device that an instance takes.
                            minimum: 1
                            maximum: 2147483647
                            type: integer
                          placements:
                            description: Where instances may sit.
                            minItems: 1
                            maxItems: 64
                            type: array
                            items:
                              description: 'Where an instance may sit: first slice and number of slices.'
                              type: object
                              properties:
                                start:
                                  description: First slice.
                                  minimum: 0
                                  maximum: 2147483647
                                  type: integer
                                size:
                                  description: Number of slices.
                                  minimum: 1
                                  maximum: 2147483647
                                  type: integer
                              required:
                              - start
                              - size
                        required:
                        - name
                        - memoryMB
                        - core
                        - sliceCount
                        - placements
                    links:
                      description: Scores between the devices, one row a device; the diagonal says nothing.
                      maxItems: 1024
                      type: array
                      items:
                        maxItems: 1024
                        type: array
                        items:
                          minimum: 0
                          maximum: 2147483647
                          type: integer
                  required:
                  - vendor
                  - count
                  - slots
                  - memoryMiB
                  - type
                  x-kubernetes-validations:
                  - rule: '!has(self.numa) || self.numa.size() in [0, 1, self.count]'
                    message: give one NUMA node a device, or one for all.
                    fieldPath: .numa
                  - rule: '!has(self.network) || self.network.size() in [0, 1, self.count]'
                    message: give one network a device, or one for all.
                    fieldPath: .network
                  - rule: '!has(self.links) || self.links.size() == 0 || (self.links.size() == self.count
                      && self.links.all(row, row.size() == self.count))'
                    message: make it a table of as many rows as there are devices, with as many scores
                      each.
                    fieldPath: .links
                  - rule: (has(self.mode) && self.mode == 'mig') == (has(self.migGeometries) && self.migGeometries.size()
                      > 0)
                    message: mode mig needs at least one instance shape, and shapes belong to mode mig.
                    fieldPath: .migGeometries
              homogeneity:
                description: 'What several nodes must agree on before one stands for all: Strict, everything;
                  Minimum, the weakest device in each position; Majority, what more than half of them
                  have.'
                enum:
                - Majority
                - Minimum
                - Strict
                default: Strict
                type: string
              onMismatch:
                description: 'What becomes of a node with fewer, weaker or other devices: Quarantine taints
                  it, Report tells of it, Adopt takes what it registers for the truth.'
                enum:
                - Adopt
                - Quarantine
                - Report
                default: Quarantine
                type: string
              registrationTimeout:
                description: So long a node may be Ready without its devices registered.
                maxLength: 64
                x-kubernetes-validations:
                - rule: duration(self) > duration('0s')
                  message: this is not a duration above 0; write one like 10m.
                type: string
                default: 10m
            required:
            - nodeSelector
            - devices
          status:
            description: What the controller has found out.
            type: object
            properties:
              observedGeneration:
                description: The generation that it has looked at.
                type: integer
              conditions:
                description: Valid, Verified and Degraded, each with its reason.
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                maxItems: 16
                type: array
                items:
                  description: One thing that is said of the profile.
                  type: object
                  properties:
                    type:
                      description: Valid, Verified or Degraded.
                      maxLength: 316
                      type: string
                    status:
                      description: Whether it is so.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    observedGeneration:
                      description: The generation that it is about.
                      minimum: 0
                      type: integer
                    lastTransitionTime:
                      description: Since when its status is what it is.
                      format: date-time
                      type: string
                    reason:
                      description: Why, in one word.
                      maxLength: 1024
                      type: string
                    message:
                      description: Why, in a sentence.
                      maxLength: 32768
                      type: string
                  required:
                  - type
                  - status
              observedNodes:
                description: How many nodes the profile describes.
                type: integer
              verifiedNodes:
                description: How many of them register what it promises.
                type: integer
              mismatchedNodes:
                description: How many of them do not.
                type: integer
              mismatches:
                description: The first of those, by name.
                maxItems: 32
                type: array
                items:
                  description: One node that is not as the profile promised.
                  type: object
                  properties:
                    node:
                      description: Its name.
                      maxLength: 253
                      type: string
                    reason:
                      description: Why, in one word.
                      maxLength: 1024
                      type: string
                    message:
                      description: What differs, in a sentence.
                      maxLength: 32768
                      type: string
                  required:
                  - node
                  - reason
              lastVerified:
                description: What new nodes are expected to register since it was seen on real ones.
                type: object
                properties:
                  devices:
                    description: Equal devices, one entry each kind, in the order of registration.
                    maxItems: 64
                    x-kubernetes-validations:
                    - rule: self.map(each, each.count).sum() <= 1024
                      message: a node has 1024 devices at most; correct the counts.
                    type: array
                    items:
                      description: Equal devices of one vendor.
                      type: object
                      properties:
                        vendor:
                          description: The device family.
                          minLength: 1
                          maxLength: 253
                          type: string
                          enum:
                          - Ascend
                          - DCU
                          - NVIDIA
                        count:
                          description: How many such devices a node has.
                          minimum: 1
                          maximum: 1024
                          type: integer
                        slots:
                          description: How many containers may share one.
                          minimum: 0
                          maximum: 2147483647
                          type: integer
                        memoryMiB:
                          description: Memory of one, in MiB.
                          minimum: 0
                          maximum: 2147483647
                          type: integer
                        cores:
                          description: Compute of one, in percent; of an NPU its AI cores.
                          minimum: 0
                          maximum: 2147483647
                          type: integer
                          default: 100
                        type:
                          description: As the device plugin registers it.
                          minLength: 1
                          maxLength: 253
                          type: string
                        mode:
                          enum:
                          - hami-core
                          - mig
                          - mps
                          description: How one is shared; without it, as the vendor's plugin does unless
                            told otherwise.
                          type: string
                        numa:
                          description: 'NUMA node: one value for all, or one a device; -1 where it is
                            not known.'
                          maxItems: 1024
                          type: array
                          items:
                            minimum: -1
                            maximum: 2147483647
                            type: integer
                        network:
                          description: 'Number of the fast network: one value for all, or one a device.'
                          maxItems: 1024
                          type: array
                          items:
                            minimum: 0
                            maximum: 2147483647
                            type: integer
                        migGeometries:
                          description: The instance shapes of mode mig.
                          maxItems: 64
                          type: array
                          items:
                            description: One instance shape, in the words of the device plugin's registration.
                            type: object
                            properties:
                              name:
                                description: Such as 1g.10gb.
                                minLength: 1
                                maxLength: 253
                                type: string
                              memoryMB:
                                description: Memory of an instance, in MiB.
                                minimum: 1
                                maximum: 2147483647
                                type: integer
                              core:
                                description: Compute of an instance, in percent of the device.
                                minimum: 0
                                maximum: 2147483647
                                type: integer
                              sliceCount:
                                description: Slices of the device that an instance takes.
                                minimum: 1
                                maximum: 2147483647
                                type: integer
                              placements:
                                description: Where instances may sit.
                                minItems: 1
                                maxItems: 64
                                type: array
                                items:
                                  description: 'Where an instance may sit: first slice and number of slices.'
                                  type: object
                                  properties:
                                    start:
                                      description: First slice.
                                      minimum: 0
                                      maximum: 2147483647
                                      type: integer
                                    size:
                                      description: Number of slices.
                                      minimum: 1
                                      maximum: 2147483647
                                      type: integer
                                  required:
                                  - start
                                  - size
                            required:
                            - name
                            - memoryMB
                            - core
                            - sliceCount
                            - placements
                        links:
                          description: Scores between the devices, one row a device; the diagonal says
                            nothing.
                          maxItems: 1024
                          type: array
                          items:
                            maxItems: 1024
                            type: array
                            items:
                              minimum: 0
                              maximum: 2147483647
                              type: integer
                      required:
                      - vendor
                      - count
                      - slots
                      - memoryMiB
                      - type
                      x-kubernetes-validations:
                      - rule: '!has(self.numa) || self.numa.size() in [0, 1, self.count]'
                        message: give one NUMA node a device, or one for all.
                        fieldPath: .numa
                      - rule: '!has(self.network) || self.network.size() in [0, 1, self.count]'
                        message: give one network a device, or one for all.
                        fieldPath: .network
                      - rule: '!has(self.links) || self.links.size() == 0 || (self.links.size() == self.count
                          && self.links.all(row, row.size() == self.count))'
                        message: make it a table of as many rows as there are devices, with as many scores
                          each.
                        fieldPath: .links
                      - rule: (has(self.mode) && self.mode == 'mig') == (has(self.migGeometries) && self.migGeometries.size()
                          > 0)
                        message: mode mig needs at least one instance shape, and shapes belong to mode
                          mig.
                        fieldPath: .migGeometries
                  generation:
                    type: integer
                    description: The generation of the profile that they were compared with.
                    minimum: 0
