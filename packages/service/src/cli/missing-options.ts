/**
 * Lists the options of `consul agent` that Quorate does not support. If ignoring an option is harmless, the node logs
 * one warning. If ignoring it would change the node's role or weaken its security, the node refuses to start and names
 * the replacement. Used by `daemon-words.ts`. `docs/move-in/consul.md` has the same list.
 */

export interface MissingOption {
  /** Set if the option is a switch, which takes a value only in the form `-option=value`. */
  readonly isSwitch?: true
  readonly isRefused?: true
  /** The value that turns the option's feature off. With this value, the option is accepted without a warning. */
  readonly off?: string
  readonly reason: string
}

const ignored = (reason: string): MissingOption => ({ reason })
const refused = (reason: string): MissingOption => ({ reason, isRefused: true })
const asSwitch = (option: MissingOption): MissingOption => ({ ...option, isSwitch: true, off: 'false' })

const log = ignored('the log goes to standard error; redirect it, or let the service manager keep it')
const queryTime = ignored('a blocking query sets its own time with `wait`')
const nodeId = ignored('the ID of a node comes from identity.json in its data folder')
const protocol = ignored('the nodes agree on their protocols by themselves')
const grpc = { ...ignored('Quorate has no service mesh, and no gRPC API'), off: '-1' }
const page = ignored('the web page is built in, at /ui/ of the REST API')
const scripts = asSwitch(ignored('Quorate runs no scripts as checks; use an HTTP, TCP or TTL check'))
const noVote = asSwitch(refused('every server votes. For a node without a vote, leave out -server'))
const atlas = refused(
  'Atlas does not exist any more, and --auto-join replaces it. Give all nodes the same secret and --auto-join, or --auto-join=NAME to keep two clusters apart'
)
const ranges = refused('the secret and cluster.trusted_peers decide who may connect. Restrict addresses in a firewall')

export const missingOptions: ReadonlyMap<string, MissingOption> = new Map([
  ['allow-write-http-from', refused('set api.consul.anonymous_role to "read", and give access tokens to the writers')],
  ['atlas', atlas],
  ['atlas-endpoint', atlas],
  ['atlas-join', asSwitch(atlas)],
  ['atlas-token', atlas],
  ['auto-reload-config', asSwitch(ignored('run `quorate-ctl reload` after a change'))],
  ['check_output_max_size', ignored('the output of a check has a fixed limit')],
  ['config-format', ignored('the name of a file tells its format: .hcl or .json')],
  ['default-query-time', queryTime],
  ['disable-host-node-id', asSwitch(nodeId)],
  ['disable-keyring-file', asSwitch(ignored('Quorate has no keyring file'))],
  ['enable-local-script-checks', scripts],
  ['enable-script-checks', scripts],
  ['grpc-port', grpc],
  ['grpc-tls-port', grpc],
  ['hcl', refused('it may set the role or the security of the node. Put the text into a .hcl file of -config-dir')],
  ['https-port', { ...refused('for HTTPS, set api.consul.ssl_cert_file and api.consul.ssl_key_file'), off: '-1' }],
  ['log-file', log],
  ['log-rotate-bytes', log],
  ['log-rotate-duration', log],
  ['log-rotate-max-files', log],
  ['max-query-time', queryTime],
  ['node-id', nodeId],
  ['non-voting-server', noVote],
  ['primary-gateway', refused('Quorate has no mesh gateways. Connect datacenters with -retry-join-wan')],
  ['protocol', protocol],
  ['raft-protocol', protocol],
  ['read-replica', noVote],
  ['recursor', ignored('DNS answers only for its own domains; let your resolver forward these to it')],
  ['segment', { ...refused('Quorate has no network segments. Keep nodes apart with -datacenter'), off: '' }],
  ['serf-lan-allowed-cidrs', ranges],
  ['serf-lan-bind', refused('gossip and consensus share one address. Set it with -bind')],
  ['serf-wan-allowed-cidrs', ranges],
  ['serf-wan-bind', refused('set the address with -bind, or with cluster.wan.listen_multiaddress')],
  ['server-port', ignored('gossip and consensus share one port, which -serf-lan-port sets')],
  ['syslog', asSwitch(log)],
  ['ui-content-path', page],
  ['ui-dir', page]
])
