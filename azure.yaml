# yaml-language-server: $schema=https://raw.githubusercontent.com/Azure/azure-dev/main/schemas/v1.0/azure.yaml.json

# `azd up` provisions infra/main.bicep, builds and pushes the image, and deploys infra/worker.bicep with it, so that image
# and configuration become one revision. See docs/deploy.md.
name: orderworker
metadata:
  template: orderworker@0.1.0
requiredVersions:
  # Older releases fail on the first deployment of a service that has its own template (infra/worker.bicep).
  azd: ">= 1.22.2"
infra:
  provider: bicep
  path: infra
  module: main
services:
  worker:
    project: .
    host: containerapp
    language: docker
    docker:
      path: ./Dockerfile
      context: .
      platform: linux/amd64
