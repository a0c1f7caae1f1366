---
# Ansible reserves the namespace `local`, so nobody can publish another collection under this name.
namespace: local
name: quorate
version: 0.11.0
description: Playbooks that create, change and restore a Quorate cluster
readme: README.md
authors: [The Quorate maintainers]
license: [Apache-2.0]
tags: [database]
build_ignore: ["*__pycache__*"]
