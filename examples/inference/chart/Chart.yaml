apiVersion: v2
name: chat
description: A vLLM server that KEDA scales, without Springtide.
version: 1.0.0
