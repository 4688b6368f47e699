/**
 * What IPFS Cluster 1.1.6 offers in raft mode, and how Quorate compares: the data of `docs/reference/compatibility.md`. Flags and configuration keys are compared with
 * the programs themselves by `compatibility-page.ts`. What is listed here as refused is not checked.
 */

export type Verdict = 'same' | 'better' | 'offered' | 'ignored' | 'refused'

/** The tests that the page names: a file, and the title of a test in it. */
export const shownBy = {
  routes: ['packages/service/test/api/rest/routes.test.ts', 'answer the client, and pass its parameters to the peer'],
  paths: ['packages/service/test/api/rest/routes.test.ts', 'accept both forms of the path of a pin'],
  mistakes: ['packages/service/test/api/rest/routes.test.ts', 'has status 400 and no side effects'],
  uploads: ['packages/service/test/api/rest/add.slow.test.ts', 'has one line for each output, or is one array'],
  tokens: ['packages/http/test/access.test.ts', 'is possible with a JSON Web Token, as in IPFS Cluster'],
  pinningTokens: [
    'packages/service/test/api/pinning-service/pinning-api.test.ts',
    'returns a JSON Web Token for a user, which ipfs pin remote can send'
  ],
  health: [
    'packages/http/test/http-listener.test.ts',
    'requires credentials except for /health and preflight requests'
  ],
  pinning: ['packages/service/test/api/pinning-service/pinning-api.test.ts', 'pins, tells the status, and removes'],
  pages: [
    'packages/service/test/api/pinning-service/pinning-api.test.ts',
    'lists all pins page by page, although all were created in the same millisecond'
  ],
  replaced: [
    'packages/service/test/api/pinning-service/pinning-api.test.ts',
    'replaces a pin, and removes the old one'
  ],
  proxyPins: ['packages/kubo-api/test/ipfs-proxy.test.ts', 'pins, lists and unpins in the cluster'],
  proxyAdd: ['packages/kubo-api/test/ipfs-proxy.test.ts', 'adds files, and answers as Kubo does'],
  proxyPut: ['packages/kubo-api/test/ipfs-proxy.test.ts', 'pins in the cluster what Kubo stores and is asked to pin'],
  proxyRest: [
    'packages/kubo-api/test/ipfs-proxy.test.ts',
    'sends other commands on, with their bodies, and the answers back'
  ],
  metrics: [
    'packages/service/test/api/metrics/metrics-server.test.ts',
    'serves the values of all components, and counts the pins regularly'
  ],
  npm: ['test/e2e/move-in/clients.e2e.ts', 'works with every method'],
  kubo: ['test/e2e/move-in/clients.e2e.ts', 'adds, reads and pins through the IPFS proxy'],
  ctl: ['test/e2e/move-in/clients.e2e.ts', 'prints what quorate-ctl prints, for every command'],
  ctlFlags: ['test/e2e/move-in/clients.e2e.ts', 'has each flag of ipfs-cluster-ctl with the same effect'],
  daemonFlags: [
    'packages/service/test/cli/main.slow.test.ts',
    'hands over its options and returns the exit code of the daemon'
  ],
  initFlags: ['packages/service/test/cli/main.slow.test.ts', 'takes peers, ports and the IPFS node'],
  state: ['test/e2e/backup/state.e2e.ts', 'gives its pins away by export, cleanup and import'],
  flags: ['test/docs/compatibility-page.test.ts', 'has the flags of ipfs-cluster-ctl and ipfs-cluster-service'],
  keys: ['packages/config/test/schema.test.ts', 'contain every key that IPFS Cluster writes'],
  folder: ['packages/config/test/load.test.ts', 'works unchanged']
} as const satisfies Readonly<Record<string, readonly [file: string, title: string]>>

export type Shown = keyof typeof shownBy

/** What each test checks, which may be less than its title or the verdict suggests. */
export const testLimits: Readonly<Record<Shown, string>> = {
  routes: "Calls the REST routes with Quorate's client library, and checks that the parameters reach the peer",
  paths: 'Checks that the REST API can pin both a plain CID and an IPFS path',
  mistakes: 'Checks that an invalid REST request gets status 400 and changes nothing',
  uploads: 'Checks that `POST /add` returns its results either as one line each or as one JSON array',
  tokens: 'Checks that a caller can authenticate with a JSON Web Token, as in IPFS Cluster',
  pinningTokens: 'Checks that the Pinning Service API issues a token that `ipfs pin remote` can use',
  health: 'Checks that `/health` and CORS preflight requests work without credentials, and other requests do not',
  pinning: 'Adds a pin through the Pinning Service API, reads its status, and removes it',
  pages: 'Checks that the Pinning Service API lists every pin, even if all pins have the same creation time',
  replaced: 'Replaces a pin through the Pinning Service API, and checks that the old pin is removed',
  proxyPins: 'Checks that the `pin` commands of the IPFS proxy act on the pinset of the cluster',
  proxyAdd: "Adds files through the IPFS proxy, and checks that the response has Kubo's format",
  proxyPut:
    'Calls `block/put` and `dag/put` with the option to pin, and checks that the new CID is added to the pinset',
  proxyRest: 'Checks that the IPFS proxy forwards all other commands to Kubo, and returns its responses',
  metrics: 'Checks that the metrics endpoint serves the metrics of all components, including the number of pins',
  npm: 'Calls the methods of the npm package `@nftstorage/ipfs-cluster` on a running cluster',
  kubo: 'Adds, reads and pins content through the IPFS proxy of a running cluster',
  ctl: 'Compares the output and exit code of `quorate-ctl` with `ipfs-cluster-ctl`. Skipped if that program is not installed',
  ctlFlags:
    'Uses each flag once, and checks that the command succeeds. The output is compared with `ipfs-cluster-ctl` only if that program is installed',
  daemonFlags: 'Checks that the flags of `daemon` are parsed and passed on, without starting a daemon',
  initFlags: 'Runs `init` with its flags, and checks the configuration that it writes',
  state: 'Runs `state export`, `state cleanup` and `state import`, and checks that the pins are preserved',
  flags:
    'Checks that `--help` lists each supported flag and no unsupported flag. The effect of the flags is not tested',
  keys: "Checks that Quorate knows every key in IPFS Cluster's `service.json`. The effect of the keys is not tested",
  folder: "Checks that Quorate loads IPFS Cluster's `service.json` without an error"
}

export interface Entry {
  readonly name: string
  readonly verdict: Verdict
  readonly note?: string
  readonly shown: Shown
}

const same = (shown: Shown, ...names: string[]): Entry[] => names.map((name) => ({ name, verdict: 'same', shown }))
const sameExcept = (name: string, shown: Shown, note: string): Entry => ({
  name,
  verdict: 'same',
  note: `except ${note}`,
  shown
})
const better = (name: string, shown: Shown, note: string): Entry => ({ name, verdict: 'better', note, shown })
const refused = (name: string, shown: Shown, note: string): Entry => ({ name, verdict: 'refused', note, shown })

export const restRoutes: readonly Entry[] = [
  sameExcept('GET /id', 'npm', 'that `cluster_peers` lists only the members that are up'),
  ...same('npm', 'GET /version', 'GET /peers', 'GET /monitor/metrics', 'GET /allocations/{cid}'),
  ...same('routes', 'POST /peers', 'GET /allocations', 'GET /monitor/metrics/{name}', 'POST /ipfs/gc'),
  ...same('routes', 'GET /health/graph', 'GET /health/bandwidth'),
  better(
    'DELETE /peers/{peer}',
    'routes',
    'the copies that the peer stores are moved to other peers before it is removed'
  ),
  better('POST /add', 'uploads', 'the peer responds only after the required number of copies has been written to disk'),
  better(
    'GET /pins',
    'npm',
    'if there are no pins, the response has status 200 and an empty body. The npm package `@nftstorage/ipfs-cluster` therefore does not fail on an empty list'
  ),
  ...same('npm', 'GET /pins/{cid}', 'DELETE /pins/{cid}', 'POST /pins/{cid}/recover'),
  better('POST /pins/{cid}', 'mistakes', 'a request with an invalid option is rejected, and nothing is pinned'),
  ...same('paths', 'POST /pins/{ipfs|ipns|ipld}/{path}', 'DELETE /pins/{ipfs|ipns|ipld}/{path}'),
  ...same('paths', 'POST /pins/recover'),
  better(
    'GET /health/alerts',
    'routes',
    'each alert describes its problem, and disappears when the problem is resolved'
  ),
  ...same('health', 'GET /health'),
  ...same('tokens', 'POST /token')
]

export const pinningRoutes: readonly Entry[] = [
  better(
    'GET /pins',
    'pages',
    '`ipfs pin remote ls` can list more than 25 pins, because pagination works with this command'
  ),
  ...same('pinning', 'POST /pins', 'GET /pins/{requestid}', 'DELETE /pins/{requestid}'),
  ...same('replaced', 'POST /pins/{requestid}'),
  ...same('pinningTokens', 'POST /token'),
  ...same('health', 'GET /health')
]

export const proxyRoutes: readonly Entry[] = [
  ...same('proxyPins', 'pin/rm'),
  better('pin/add', 'proxyPins', 'it waits for the content, as in Kubo'),
  better('pin/update', 'proxyPins', 'it waits for the content, as in Kubo'),
  better(
    'pin/ls',
    'proxyPins',
    'the list includes indirect pins and the name of each pin, and shows the type `direct` for pins that are not recursive'
  ),
  ...same('proxyAdd', 'add'),
  ...same('kubo', 'repo/stat', 'repo/gc'),
  ...same('proxyPut', 'block/put', 'dag/put'),
  better(
    'all other commands',
    'proxyRest',
    'a peer that uses Kubo forwards all other commands to Kubo. A peer with the embedded IPFS node handles the most common commands itself'
  )
]

export const otherRoutes: readonly Entry[] = [
  sameExcept(
    'GET /metrics',
    'metrics',
    'that Quorate does not report `ipfscluster_pins_ipfs_pins` or the metrics of the Go runtime'
  ),
  refused('GET /debug/…', 'metrics', 'these routes serve profiles of the Go runtime, and Quorate is not written in Go')
]

const waiting = ['--no-status --ns', '--wait -w', '--wait-limit --wl', '--wait-timeout --wt']
const pinning = [
  '--name -n',
  '--replication-min --rmin',
  '--replication-max --rmax',
  '--expire-in',
  '--metadata',
  '--allocations --allocs'
]

/** The flags of `ipfs-cluster-ctl` by command. The flags before the command are under the empty name. */
export const ctlFlags: Readonly<Record<string, readonly string[]>> = {
  '': [
    ...[
      '--host -l',
      '--https -s',
      '--no-check-certificate',
      '--encoding --enc',
      '--timeout -t',
      '--debug -d',
      '--basic-auth'
    ],
    ...['--force-http -f', '--secret', '--help -h', '--version -v']
  ],
  id: [],
  'peers ls': [],
  'peers rm': [],
  add: [
    ...['--recursive -r', '--quiet -q', '--quieter -Q', '--no-stream', '--local', ...pinning, '--no-pin', '--wait'],
    ...['--wait-timeout --wt', '--wrap-with-directory -w', '--format', '--layout', '--hidden -H', '--chunker -s'],
    ...['--raw-leaves', '--cid-version', '--hash', '--nocopy']
  ],
  'pin add': ['--replication -r', ...pinning, '--mode', ...waiting],
  'pin rm': waiting,
  'pin update': ['--name -n', '--expire-in', ...waiting],
  'pin ls': ['--filter'],
  status: ['--local', '--filter'],
  recover: ['--local'],
  version: [],
  'health graph': ['--file -f', '--all-ipfs-peers'],
  'health metrics': [],
  'health alerts': [],
  'health bandwidth': [],
  'ipfs gc': ['--local'],
  commands: []
}

/** The flags of `ipfs-cluster-service` that a test uses. For the others, only the help text is read. */
const usedServiceFlags: Readonly<Record<string, Shown>> = {
  'init --consensus': 'initFlags',
  'init --peers': 'initFlags',
  'init --randomports': 'initFlags',
  'daemon --bootstrap -j': 'daemonFlags',
  'daemon --leave -x': 'daemonFlags',
  'daemon --stats': 'daemonFlags',
  'daemon --upgrade -u': 'daemonFlags',
  'state export --file -f': 'state',
  'state import --force -f': 'state',
  'state cleanup --force -f': 'state'
}

/** The test of a command, or of a command with one of its flags. */
export const flagsShownBy: Readonly<Record<'ctl' | 'service', (name: string) => Shown>> = {
  ctl: (name) => (ctlFlags[name]?.length === 0 ? 'ctl' : missingFlags[`ctl ${name}`] ? 'flags' : 'ctlFlags'),
  service: (name) => usedServiceFlags[name] ?? 'flags'
}

/** The same for `ipfs-cluster-service`. */
export const serviceFlags: Readonly<Record<string, readonly string[]>> = {
  '': ['--config -c', '--force -f', '--debug -d', '--loglevel -l', '--help', '--version'],
  init: ['--consensus', '--custom-secret -s', '--peers', '--force -f', '--randomports'],
  daemon: ['--bootstrap -j', '--leave -x', '--stats', '--tracing', '--upgrade -u'],
  'state export': ['--file -f'],
  'state import': ['--force -f', '--replication-min --rmin', '--replication-max --rmax', '--allocations --allocs'],
  'state cleanup': ['--force -f'],
  version: []
}

/** Values of a flag that are refused, although IPFS Cluster accepts them. */
export const refusedValues: Readonly<Record<string, string>> = {
  'ctl add --chunker -s': '`buzhash`',
  'ctl add --hash': '`identity`'
}

/** How the effect of a key differs a little. */
export const keyNotes: Readonly<Record<string, string>> = {
  'api.restapi.cors_allowed_origins':
    'an entry that contains the wildcard `*` gives web pages read-only access. To let a page make changes, list its exact origin',
  'api.pinsvcapi.cors_allowed_origins':
    'an entry that contains the wildcard `*` gives web pages read-only access. To let a page make changes, list its exact origin'
}

/**
 * Why a key is ignored, by the start of its path. Keys with the same reason share a row. A key that is not listed gets
 * its description from the schema.
 */
export const ignoredKeyNotes: Readonly<Record<string, string>> = {
  'cluster.enable_relay_hop': 'in IPFS Cluster, this key lets a peer relay connections between other peers',
  'cluster.connection_manager.':
    'in IPFS Cluster, these keys control how surplus connections are closed. Quorate uses only the limit `high_water`',
  'cluster.resource_manager.': 'in IPFS Cluster, these keys limit the memory and file descriptors that libp2p uses',
  'cluster.pubsub.': "these keys tune libp2p's pubsub, which Quorate's peers do not use to talk to each other",
  'cluster.pin_only_on_':
    'Quorate can allocate a pin to any member, whether trusted or not. For untrusted peers, see [storing members](../secure/storing-members.md)',
  'consensus.raft.network_timeout': 'each kind of request between servers has its own built-in timeout',
  'consensus.raft.commit_retr':
    'Quorate retries a failed write, with increasing pauses, until `wait_for_leader_timeout` has passed',
  'consensus.raft.datastore_namespace': 'in IPFS Cluster, this is the prefix of the keys in its datastore',
  'consensus.raft.commit_timeout': 'the leader always tells the other servers immediately when an entry is committed',
  'consensus.raft.max_append_entries':
    'Quorate limits a Raft message by its size in bytes, not by its number of entries',
  'consensus.raft.snapshot_': 'Quorate needs no periodic Raft snapshots, because it always keeps its state on disk',
  'consensus.raft.leader_lease_timeout':
    'a leader steps down when it has not heard from a majority of the servers for 3 seconds, or for `election_timeout` if that is longer',
  'ipfs_connector.ipfshttp.informer_trigger_interval':
    'in IPFS Cluster, this key sets after how many pins a peer sends an extra report of its metrics, such as free space',
  'pin_tracker.stateless.max_pin_queue_size': 'the queue of pending pins is stored on disk, and has no size limit',
  'monitor.pubsubmon.check_interval':
    'IPFS Cluster checks at this interval whether the metrics of its peers, such as free space, have expired. Quorate checks a metric each time it uses it',
  'observations.tracing.': 'Quorate does not support tracing with Jaeger'
}

/** Why a flag is missing from the help text, and what happens if it is given. */
export const missingFlags: Readonly<Record<string, readonly [verdict: Verdict, reason: string]>> = {
  'ctl --secret': [
    'refused',
    'Quorate serves the REST API over libp2p at a separate address, which needs no cluster secret'
  ],
  'ctl add --nocopy': [
    'refused',
    'Quorate always copies the content into the IPFS node, so that later changes to the original file cannot damage it'
  ],
  'service daemon --tracing': ['ignored', 'Quorate does not support tracing'],
  'service daemon --upgrade -u': ['ignored', 'the flag has no effect in IPFS Cluster either']
}
