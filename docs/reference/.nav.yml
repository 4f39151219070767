nav:
  - Commands: cli
  - configuration
  - "*"
