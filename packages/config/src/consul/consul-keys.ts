/**
 * Tables that say how Quorate treats each key of Consul's configuration files. `consul-files.ts` applies the tables,
 * and part of `docs/move-in/consul.md` is generated from them. A key inside a block is written with dots, as in
 * `ports.http`.
 *
 * @see https://developer.hashicorp.com/consul/docs/reference/agent/configuration-file
 */

import type { JsonValue } from '../field.ts'

export type ValueType = 'text' | 'boolean' | 'count' | 'port' | 'map'

/**
 * Maps each key that is equivalent to a command-line option to the long name of that option and the type of its value.
 */
export const optionKeys: ReadonlyMap<string, readonly [option: string, type: ValueType]> = new Map([
  ['server', ['server', 'boolean']],
  ['bootstrap', ['bootstrap-single', 'boolean']],
  ['bootstrap_expect', ['bootstrap-expect', 'count']],
  ['datacenter', ['datacenter', 'text']],
  ['data_dir', ['data-dir', 'text']],
  ['node_name', ['node', 'text']],
  ['node_meta', ['node-meta', 'map']],
  ['bind_addr', ['bind', 'text']],
  ['advertise_addr', ['advertise', 'text']],
  ['advertise_addr_wan', ['advertise-wan', 'text']],
  ['client_addr', ['client-addr', 'text']],
  ['ports.http', ['http-port', 'port']],
  ['ports.dns', ['dns-port', 'port']],
  ['ports.serf_lan', ['serf-lan-port', 'port']],
  ['ports.serf_wan', ['serf-wan-port', 'port']],
  ['encrypt', ['encrypt', 'text']],
  ['log_level', ['loglevel', 'text']],
  ['log_json', ['log-json', 'boolean']],
  ['ui', ['ui', 'boolean']],
  ['ui_config.enabled', ['ui', 'boolean']],
  ['domain', ['domain', 'text']],
  ['alt_domain', ['alt-domain', 'text']],
  ['pid_file', ['pid-file', 'text']],
  ['rejoin_after_leave', ['rejoin', 'boolean']]
])

/**
 * Maps each key that has an equivalent in `service.json` to the path of that equivalent. The value is merged into the
 * configuration at that path, so that `reload` detects when it changes.
 */
export const movedKeys: ReadonlyMap<string, string> = new Map([
  ['start_join', 'cluster.start_join'],
  ['retry_join', 'cluster.retry_join'],
  ['retry_interval', 'cluster.retry_interval'],
  ['retry_max', 'cluster.retry_max'],
  ['start_join_wan', 'cluster.wan.start_join'],
  ['retry_join_wan', 'cluster.wan.retry_join'],
  ['retry_interval_wan', 'cluster.wan.retry_interval'],
  ['retry_max_wan', 'cluster.wan.retry_max']
])

/** Keys that override `client_addr` for some listeners. `consul-addresses.ts` applies them. */
export const addressKeys: ReadonlySet<string> = new Set(['addresses.http', 'addresses.dns'])

/**
 * A group of Consul's keys that Quorate does not support. The name of a block also covers all keys inside the block,
 * and `*` matches any text.
 */
export interface KeyRule {
  readonly keys: readonly string[]
  /** Tells the operator why the keys are not supported, and what to use instead if there is a replacement. */
  readonly advice: string
}

const words = (text: string): readonly string[] => text.trim().split(/\s+/)

/**
 * Keys that are refused, because ignoring them would change the role of the node or weaken its security. A key is not
 * refused if its value turns the feature off.
 */
export const refusedKeys: readonly KeyRule[] = [
  {
    keys: words('acl.enabled acl.default_policy acl_datacenter acl_default_policy acl_master_token'),
    advice:
      'Quorate has no ACLs. Protect each HTTP API with `basic_auth_credentials` or access tokens, and limit requests without credentials with `anonymous_role`'
  },
  {
    keys: words('ports.https verify_incoming_https tls.https.verify_incoming tls.https.*_file tls.https.ca_path'),
    advice:
      'For HTTPS, set `ssl_cert_file` and `ssl_key_file` in `api.consul` and `api.restapi`. Callers authenticate with `basic_auth_credentials` or access tokens instead of client certificates'
  },
  {
    keys: words(`verify_* ca_file ca_path cert_file key_file tls.*verify_* tls.*_file tls.*ca_path
      auto_encrypt.tls auto_encrypt.allow_tls auto_config.enabled auto_config.authorization.enabled`),
    advice:
      'Quorate has no TLS between agents. Their traffic is encrypted with the cluster secret (`encrypt` or `cluster.secret`), and `cluster.trusted_peers` limits who may connect'
  },
  {
    keys: words('http_config.block_endpoints http_config.allow_write_http_from'),
    advice: 'To restrict access to the HTTP API, set `anonymous_role` and `basic_auth_credentials` in `api.consul`'
  },
  {
    keys: words('serf_lan_allowed_cidrs serf_wan_allowed_cidrs'),
    advice: 'Limit who may connect with `cluster.trusted_peers`, or with a firewall'
  },
  {
    keys: words('serf_lan serf_wan'),
    advice: 'Choose the address to listen on with `bind_addr` or `cluster.wan.listen_multiaddress`'
  },
  {
    keys: words('non_voting_server read_replica'),
    advice: 'Every server votes. For a node without a vote, set `server = false`'
  },
  {
    keys: words('segment segments partition'),
    advice: 'Quorate has no segments or partitions. To separate groups of nodes, give each group its own `datacenter`'
  }
]

/**
 * Keys that can safely be ignored, with a warning. If a key also matches `refusedKeys`, that table takes precedence.
 */
export const ignoredKeys: readonly KeyRule[] = [
  { keys: words('acl acl_* enable_acl_replication'), advice: 'Quorate has no ACLs' },
  {
    keys: words(`tls tls_* auto_encrypt auto_config server_name encrypt_verify_* disable_keyring_file
      enable_agent_tls_for_checks`),
    advice: 'All traffic between agents is encrypted with the secret of the cluster'
  },
  {
    keys: words('ports.server'),
    advice: 'Servers have no separate RPC port. Gossip and consensus both use `ports.serf_lan`'
  },
  {
    keys: words(`connect config_entries enable_central_service_config peering primary_gateways* xds
      ports.grpc* ports.sidecar_* ports.expose_* ports.proxy_* addresses.grpc*`),
    advice: 'Quorate has no service mesh'
  },
  {
    keys: words('leave_on_terminate skip_leave_on_interrupt'),
    advice:
      'Stopping a node does not remove it from the cluster, although `consul members` shows it as `left`. A stopped server thus remains a voter. To remove a node whenever it stops, set `cluster.leave_on_shutdown`'
  },
  {
    keys: words('enable_script_checks enable_local_script_checks disable_remote_exec watches'),
    advice: 'Quorate runs no scripts for checks, watches or remote commands'
  },
  {
    keys: words('log_file log_rotate_* enable_syslog syslog_facility'),
    advice: 'The log goes to standard error'
  },
  {
    keys: words('telemetry'),
    advice: 'Quorate serves metrics for Prometheus. Configure them in `observations.metrics`'
  },
  {
    keys: words('dns_config recursors'),
    advice:
      'The DNS server answers only for its own domains, and forwards no queries. Set the TTL of its records with `api.dns.ttl`'
  },
  { keys: words('performance raft_* autopilot'), advice: 'Configure Raft in the section `consensus.raft` instead' },
  { keys: words('node_id disable_host_node_id'), advice: 'The ID of a node is its peer ID, from `identity.json`' },
  {
    keys: words('http_config limits unix_sockets addresses.https'),
    advice: 'Configure the HTTP API in the section `api.consul` instead'
  },
  {
    keys: words(`advertise_addr_* advertise_reconnect_timeout audit auto_reload_config cache check_output_max_size
      check_update_interval cloud default_intention_policy default_query_time disable_anonymous_signature
      disable_coordinates disable_http_unprintable_char_filter disable_update_check discard_check_output
      discovery_max_stale enable_debug experiments gossip_lan gossip_wan license_path locality max_query_time
      primary_datacenter protocol reconnect_timeout* reporting rpc server_rejoin_age_max session_ttl_min
      tagged_addresses translate_wan_addrs ui_config ui_content_path ui_dir use_streaming_backend`),
    advice: 'Quorate has no such setting'
  }
]

/**
 * Finds the first rule that covers a key.
 *
 * @returns the advice of the rule, and the leading part of the key that the rule matched
 */
export function ruleFor(
  rules: readonly KeyRule[],
  key: string
): { readonly key: string; readonly advice: string } | undefined {
  for (const { keys, advice } of rules) {
    const pattern = keys.map((each) => each.replaceAll('.', '\\.').replaceAll('*', '.*')).join('|')
    const [covered] = new RegExp(`^(?:${pattern})(?=\\.|$)`).exec(key) ?? []
    if (covered !== undefined) return { key: covered, advice }
  }
  return undefined
}

/** Whether the value of a key in `refusedKeys` turns the feature off, so that the key can be ignored. */
export function isTurnedOff(key: string, value: JsonValue): boolean {
  const text = (typeof value === 'string' ? value : JSON.stringify(value)).toLowerCase()
  if (key.endsWith('default_policy')) return text !== 'deny'
  return /^(?:|null|false|0|-\d+|\[\]|\{\})$/.test(text) || (key === 'partition' && text === 'default')
}

export type OptionValue = string | boolean | string[]

export interface Setting {
  /** Consul's key, such as `ports.http`. */
  readonly key: string
  readonly value: OptionValue
  /** Where the key was written, for messages. An example is `bind_addr in /etc/consul.d/consul.hcl, line 4`. */
  readonly origin: string
}
