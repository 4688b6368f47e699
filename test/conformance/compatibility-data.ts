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
  uploads: ['packages/service/test/api/rest/add.test.ts', 'has one line for each output, or is one array'],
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
  npm: ['test/e2e/clients.e2e.ts', 'works with every method'],
  kubo: ['test/e2e/clients.e2e.ts', 'adds, reads and pins through the IPFS proxy'],
  ctl: ['test/e2e/clients.e2e.ts', 'prints what quorate-ctl prints, for every command'],
  ctlFlags: ['test/e2e/clients.e2e.ts', 'has each flag of ipfs-cluster-ctl with the same effect'],
  daemonFlags: [
    'packages/service/test/cli/main.test.ts',
    'hands over its options and returns the exit code of the daemon'
  ],
  initFlags: ['packages/service/test/cli/main.test.ts', 'takes peers, ports and the IPFS node'],
  state: ['test/e2e/state.e2e.ts', 'gives its pins away by export, cleanup and import'],
  flags: ['test/conformance/compatibility-page.test.ts', 'has the flags of ipfs-cluster-ctl and ipfs-cluster-service'],
  keys: ['packages/config/test/schema.test.ts', 'contain every key that IPFS Cluster writes'],
  folder: ['packages/config/test/load.test.ts', 'works unchanged']
} as const satisfies Readonly<Record<string, readonly [file: string, title: string]>>

export type Shown = keyof typeof shownBy

/** What a test checks, if that is less than its title or the verdict suggests. */
export const testLimits: Readonly<Partial<Record<Shown, string>>> = {
  ctl: 'Compares output and exit code with those of `ipfs-cluster-ctl`. Skipped without that program',
  ctlFlags:
    'Each flag is used once, and the command succeeds. The output is compared only if `ipfs-cluster-ctl` is installed',
  daemonFlags: 'The flags are parsed and passed on. No daemon runs',
  flags: 'The name is in the output of `--help`, or is absent from it. The flag is not used',
  keys: 'The schema knows the names in a `service.json` of IPFS Cluster. The effect of a key is not tested',
  folder: 'A `service.json` of IPFS Cluster is read without an error'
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
  sameExcept('GET /id', 'npm', 'that `cluster_peers` has only the members that are up'),
  ...same('npm', 'GET /version', 'GET /peers', 'GET /monitor/metrics', 'GET /allocations/{cid}'),
  ...same('routes', 'POST /peers', 'GET /allocations', 'GET /monitor/metrics/{name}', 'POST /ipfs/gc'),
  ...same('routes', 'GET /health/graph', 'GET /health/bandwidth'),
  better('DELETE /peers/{peer}', 'routes', 'the pins of the peer move to others first'),
  better('POST /add', 'uploads', 'answers when enough copies are on disk'),
  better('GET /pins', 'npm', 'an empty list is an empty answer with status 200, which the npm client can read'),
  ...same('npm', 'GET /pins/{cid}', 'DELETE /pins/{cid}', 'POST /pins/{cid}/recover'),
  better('POST /pins/{cid}', 'mistakes', 'an invalid option pins nothing'),
  ...same('paths', 'POST /pins/{ipfs|ipns|ipld}/{path}', 'DELETE /pins/{ipfs|ipns|ipld}/{path}'),
  ...same('paths', 'POST /pins/recover'),
  better('GET /health/alerts', 'routes', 'an alert says what is wrong, and ends with the problem'),
  ...same('health', 'GET /health'),
  ...same('tokens', 'POST /token')
]

export const pinningRoutes: readonly Entry[] = [
  better('GET /pins', 'pages', 'lists more than 25 pins with `ipfs pin remote`'),
  ...same('pinning', 'POST /pins', 'GET /pins/{requestid}', 'DELETE /pins/{requestid}'),
  ...same('replaced', 'POST /pins/{requestid}'),
  ...same('pinningTokens', 'POST /token'),
  ...same('health', 'GET /health')
]

export const proxyRoutes: readonly Entry[] = [
  ...same('proxyPins', 'pin/add', 'pin/rm', 'pin/update'),
  better('pin/ls', 'proxyPins', 'with names, and `direct` for direct pins'),
  ...same('proxyAdd', 'add'),
  ...same('kubo', 'repo/stat', 'repo/gc'),
  ...same('proxyPut', 'block/put', 'dag/put'),
  better('all others', 'proxyRest', 'Kubo answers them, or the embedded node the most common ones')
]

export const otherRoutes: readonly Entry[] = [
  sameExcept('GET /metrics', 'metrics', '`ipfscluster_pins_ipfs_pins` and the metrics of Go, which are missing'),
  refused('GET /debug/…', 'metrics', 'profiles of the Go runtime')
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
  'api.restapi.cors_allowed_origins': 'except that pages that match only a `*` may only read',
  'api.pinsvcapi.cors_allowed_origins': 'except that pages that match only a `*` may only read'
}

/** Why a flag is missing from the help text, and what happens if it is given. */
export const missingFlags: Readonly<Record<string, readonly [verdict: Verdict, reason: string]>> = {
  'ctl --secret': ['refused', 'the address for HTTP over libp2p needs no secret'],
  'ctl add --nocopy': ['refused', 'content is always copied into the IPFS node, where it cannot change'],
  'service daemon --tracing': ['ignored', 'traces are not supported'],
  'service daemon --upgrade -u': ['ignored', 'it has no effect in IPFS Cluster either']
}
