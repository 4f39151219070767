apiVersion: v1
type: postrenderer/v1
name: springtide
version: 1.0.0
runtime: subprocess
runtimeConfig:
  platformCommand: [{command: springtide}]
