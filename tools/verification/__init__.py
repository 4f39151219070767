"""The differential test behind `tools/verify.py`.

| Part | Modules |
| --- | --- |
| Generator: a seed becomes clusters and cases | `scenario`, `clusters`, `features`, `generator`, `bystanders` |
| Testbed: they become objects on a control plane | `api`, `node_agents`, `steering`, `device_claims`, `testbed` |
| Checker: an answer is compared with what happens | `checker` |
| Runner: control planes, the executable, the results | `runner`, `summary` |
| `--dra`: its generator | `dra_cases` |
| `--manifests`: its generators, kubectl and Helm, and its checks | `manifest_cases`, `operator_cases`, `appliers`, `manifest_trials`, `manifest_runner` |
| `--karpenter`: its cloud, generator, testbed and checks | `karpenter_cloud`, `karpenter_cases`, `karpenter_testbed`, `karpenter_runner` |
| `--lives` | the package `lives` |

To cover another pod feature, add a function to `features`. Put the objects that it needs into
`clusters`, and their kinds into `api.KINDS`. No module imports the product, except
`lives.questions`, which calls its command line.
"""
