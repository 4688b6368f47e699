/** Declares the options of `daemon` and `agent` with their help texts. Used by `main.ts` and `daemon-words.ts`. */

import type { Argv, Options } from 'yargs'
import type { CommandIo } from '../node/terminal/io.ts'
import { flagOption, textOption as text } from '../node/terminal/values.ts'

// These switches have no default, so that a configuration file can set them when the command line does not.
const toggle = (describe: string) => ({ type: 'boolean', describe }) as const

/** The options that set keys of `service.json`. Each command that writes that file has them. */
export const settingOptions = {
  private: toggle('keep content off the public IPFS network'),
  'close-apis': toggle('require an access token or a password at all HTTP APIs except the gateway'),
  'secret-file': text('read the secret of the cluster from this file; -: from standard input'),
  set: text('KEY=VALUE: set a key of service.json, such as api.restapi.rate_limit=20; may be repeated'),
  'from-file': text('KEY=FILE: as --set, but read the value from a file, which keeps a secret out of `ps`')
} as const

/** Reads these options. The code is loaded only now, because it needs the schema of the configuration. */
export const settingsOf = async (parsed: Readonly<Record<string, unknown>>, io: CommandIo) =>
  (await import('./setting-options.ts')).readSettingOptions(parsed, io)

/** The options that both `daemon` and `agent` accept. */
export const nodeOptions: Readonly<Record<string, Options>> = {
  ...settingOptions,
  dev: toggle('try it out: one server on loopback that needs no secret and leaves nothing on disk'),
  server: toggle('a server that starts no cluster by itself: it waits until it can join one'),
  client: toggle('a client: it has no vote and no pinset, and asks the servers. With an address: as --client-addr'),
  'bootstrap-single': toggle('start a new cluster of this peer alone; -bootstrap of `agent`'),
  'bootstrap-expect': text('wait for this number of servers, this one included, and form a cluster with them'),
  join: text('join the node at this address, or stop; may be repeated'),
  'retry-join': text('as --join, but try again until it works; also "provider=aws ..." or "exec=COMMAND"'),
  'retry-interval': text('the pause between two attempts [default: 30s]'),
  'retry-max': text('stop after so many failed attempts [default: never]'),
  'join-wan': text('join the server of another datacenter at this address, or stop; may be repeated'),
  'retry-join-wan': text('as --join-wan, but try again until it works; may be repeated'),
  'retry-interval-wan': text('as --retry-interval, for --retry-join-wan'),
  'retry-max-wan': text('as --retry-max, for --retry-join-wan'),
  rejoin: toggle('join the nodes that this one knew, although it has left the cluster'),
  'auto-join': toggle(
    'find other nodes with the same secret by mDNS and in the DHT of IPFS, without any address. --auto-join=NAME: only those with this name'
  ),
  'auto-join-name': { ...text(''), hidden: true },
  encrypt: text('a key of `consul keygen`, from which the secret of the cluster is derived'),
  node: text('the name of this node [default: the host name]'),
  'node-meta': text("key:value, shown in Consul's API; may be repeated"),
  datacenter: text('the datacenter of this node [default: dc1]'),
  bind: text('the IP address or network interface to listen on for other nodes'),
  advertise: text('the address that other nodes are told, if it is another'),
  'advertise-wan': text('the address that nodes of other datacenters are told'),
  'client-addr': text('the IP addresses on which the HTTP APIs and DNS listen, separated by spaces'),
  'serf-lan-port': text('the port of the cluster network [default: 9096]'),
  'serf-wan-port': text('the port of the wide-area pool; -1: none [default: 9196]'),
  'http-port': text("the port of Consul's HTTP API; -1: none [default: 8500]"),
  'dns-port': text('the port of DNS; -1: none [default: 8600]'),
  domain: text('the domain of DNS [default: quorate and consul]'),
  'alt-domain': text('a further domain of DNS'),
  ui: toggle('serve the web page at /ui/ of the REST API, which is the default'),
  'log-json': toggle('write the log as JSON'),
  'pid-file': text('write the process ID to this file while the node runs'),
  'data-dir': text('the folder of this peer, as --config'),
  'config-dir': text('merge the .hcl and .json files of this folder into the configuration'),
  'config-file': text('merge this file into the configuration')
}

const servers = [
  'Run 3 or 5 servers:',
  '  servers             1  2  3  4  5  6  7',
  '  quorum              1  2  2  3  3  4  4',
  '  failures tolerated  0  0  1  1  2  2  3'
].join('\n')

export const agentOptions = (command: Argv): Argv => command.options(nodeOptions).epilogue(servers)

export const daemonOptions = (command: Argv): Argv =>
  agentOptions(command)
    .option('bootstrap', {
      alias: 'j',
      ...text('comma list of addresses of members to join through, each ending in /p2p/<peer ID>')
    })
    .option('leave', { alias: 'x', type: 'boolean', default: false, describe: 'leave the cluster at the end' })
    .option('stats', flagOption('gather metrics'))
    .option('tracing', { type: 'boolean', default: false, hidden: true })
    .option('no-trust', { type: 'boolean', default: false, hidden: true })
    .option('upgrade', { alias: 'u', type: 'boolean', default: false, hidden: true })
