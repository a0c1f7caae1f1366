apiVersion: v2
name: quorate
description: A Raft-replicated key-value store that speaks etcd's protocols
type: application
version: 0.11.0
appVersion: 0.11.0
keywords: [etcd, key-value, raft]
