apiVersion: v2
name: quorate
description: Keeps a set of IPFS pins replicated over a group of peers
type: application
version: 0.2.0
kubeVersion: ">=1.25.0-0"
