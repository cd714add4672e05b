---
argument_specs:
  main:
    short_description: Install and configure muster, set up the resolver and Docker, and wait until the node is healthy
    options: &node_options
      muster_package_file:
        type: str
        description: Path of a .deb or .rpm file on the control node. It takes precedence over the repository.
      muster_repository_url:
        type: str
        description: URL of the directory that contains the repositories C(apt) and C(rpm).
      muster_repository_key:
        type: str
        description: Path of the repository's ASCII-armored public key on the control node.
      muster_version:
        type: str
        description: Version to install from the repository, such as C(0.10.0+static) for APT or C(0.10.0) for RPM.
      muster_config:
        type: dict
        description: Contents of muster.toml. Keys with the value null are omitted.
      muster_config_overrides:
        type: dict
        description: Settings of a group or host, which are merged recursively into I(muster_config). The value null removes a key.
      muster_secrets:
        type: dict
        no_log: true
        description: Names and contents of files in /etc/muster, such as passwords, certificates and the signing key.
      muster_gossip_key:
        type: str
        no_log: true
        description: The gossip key, as 64 hexadecimal digits. Also sets C(gossip.key_file).
      muster_resolver:
        type: str
        choices: [system, dnsmasq, unmanaged]
        default: system
        description: Whether to register with the system resolver, configure an existing dnsmasq, or do neither.
      muster_dnsmasq_port:
        type: int
        default: 8053
        description: Loopback port on which muster receives the queries of dnsmasq.
      muster_docker:
        type: bool
        default: false
        description: Whether to set up Docker, which must be running.
      muster_docker_restart:
        type: bool
        default: false
        description: >-
          Whether to restart Docker if its settings have changed. That stops containers, unless Docker has live-restore.
          A change of the package, or between the policy modes audit and enforce, causes no restart.
      muster_wait_seconds: &wait_option
        type: int
        default: 120
        description: Timeout of the health gate, and of each step of a key rotation. 0 skips the gate.

  start:
    short_description: Install, configure and start muster, without waiting for other nodes
    options: *node_options

  rotate_key:
    short_description: Replace the gossip key; run it on all nodes in one batch
    options:
      muster_gossip_key:
        type: str
        no_log: true
        description: The new key, as 64 hexadecimal digits.
      muster_ignore_offline_nodes:
        type: bool
        default: false
        description: Whether to continue although offline nodes lack the new key. They cannot rejoin until they get it.
      muster_wait_seconds: *wait_option
