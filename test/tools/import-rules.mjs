/** Which code may import which. dependency-cruiser enforces it in `npm run check`, also for imports of types. Decision 0046 gives the reasons. */

/** The folders of `packages/service/src`. A folder imports only from those below it. */
const folders = [
  'cli', // the command line of quorate-service
  'agent', // starts, runs and stops a process
  'move-in', // takes over from IPFS Cluster and other sources of pins
  'endpoints', // REST API, Pinning Service API, IPFS proxy, gateway, dashboard, metrics
  'discovery', // the catalog of services, Consul's API, DNS
  'datacenters', // links to other datacenters, and mirrors
  'http', // the shared listener: authentication, origins, limits
  'events', // the stream of events
  'api', // the operations that the endpoints offer
  'takedown', // denies, finds and erases content
  'owners', // the claims of owners on a server, and the measuring of their content
  'client-role', // clients, and how servers answer them
  'bootstrap', // forms, joins and recovers a cluster
  'backups', // backups on a schedule
  'pins', // requests, allocation, status, placement, uploads
  'names', // resolves IPNS names and DNSLink, and has the cluster's own names
  'monitor', // metrics between peers, alerts, port checks
  'swarm', // keeps the IPFS nodes of the members connected
  'tracker', // makes the IPFS node match the pinset
  'members', // who is in the cluster, and how peers find each other
  'migrations', // checks and upgrades the stores before they open
  'consensus', // writes and changes of membership through Raft
  'network', // the libp2p host of the cluster
  'access', // tokens and invitations
  'rpc', // calls between peers, and who may make them
  'state', // the replicated pinset on disk
  'telemetry', // the log, and the table of metrics
  'data-folder', // paths, lock, identity, peerstore, formats
  'config' // the schema of the configuration, and its reading
]
/** Files beside the folders. The entries may import every folder. The shared files import none, and every folder may import them. */
const entries = ['bin', 'index', 'deprecated']
const shared = ['ports', 'ports/[a-z-]+', 'cluster-clock', 'errors', 'peer-names', 'request-memory', 'version']

const endpoints = ['endpoints', 'discovery/consul', 'discovery/dns']
/** Further files that endpoints may import: interfaces, types, and helpers that reach the peer only through their arguments. */
const forEndpoints = [
  'discovery/catalog/(interfaces|snapshot|built-in|maintenance|revisions)',
  'datacenters/(http-datacenters|pass-on|mirrors/mirrors-metric)',
  'api/backup/names',
  'pins/requests/pin-request',
  'names/own/(labels|messages)',
  'state/(ops|recent-list|stored-name)'
]

/** The packages that the sources of each package may import. */
const packages = {
  service: ['dashboard', 'backup', 'ipfs', 'raft', 'gossip', 'client', 'wire', 'base'],
  ctl: ['backup', 'client', 'wire', 'base'],
  backup: ['ipfs', 'client', 'base'],
  dashboard: ['client', 'base'],
  simulator: ['raft', 'gossip', 'wire', 'base'],
  ipfs: ['wire', 'base'],
  raft: ['wire', 'base'],
  gossip: ['wire', 'base'],
  client: [],
  wire: ['base'],
  base: []
}

const service = '^packages/service/src/'
const inFolders = (names) => `${service}(${names.join('|')})/`
const inFiles = (names) => `${service}(${names.join('|')})\\.ts$`
const rule = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to })

export default {
  forbidden: [
    ...folders.map((folder, index) =>
      rule(
        'order-of-folders',
        'A folder imports only from those below it in test/tools/import-rules.mjs. Move the shared part down, or pass it in through ports.ts.',
        { path: inFolders([folder]) },
        { path: service, pathNot: [inFolders(folders.slice(index)), inFiles(shared)] }
      )
    ),
    rule(
      'order-of-folders',
      'A file that all folders share imports none of them.',
      { path: inFiles(shared) },
      { path: service, pathNot: inFiles(shared) }
    ),
    rule(
      'endpoints-use-interfaces',
      'An endpoint calls the rest of the peer through an interface, such as those of ports.ts. Only agent/ knows the classes behind them.',
      { path: inFolders(endpoints) },
      {
        path: service,
        pathNot: [inFolders([...endpoints, 'http', 'telemetry', 'config']), inFiles([...shared, ...forEndpoints])]
      }
    ),
    ...Object.entries(packages).map(([name, below]) =>
      rule(
        'order-of-packages',
        'A package imports only those that test/tools/import-rules.mjs lists for it.',
        { path: `^packages/${name}/src/` },
        { path: '^packages/', pathNot: `^packages/(${[name, ...below].join('|')})/` }
      )
    ),
    {
      name: 'unlisted',
      comment:
        'Give each new package, and each new folder or file of service/src, its place in test/tools/import-rules.mjs.',
      severity: 'error',
      from: {},
      module: {
        path: [service, `^packages/(?!(${Object.keys(packages).join('|')})/)`],
        pathNot: [inFolders(folders), inFiles([...entries, ...shared])],
        numberOfDependentsLessThan: 100
      }
    },
    rule(
      'relative-import-of-a-package',
      'Import another package by its name. Only the simulator, which is never published, reaches into the cores of Raft and gossip.',
      { path: '^packages/([^/]+)/src/', pathNot: '^packages/simulator/' },
      { path: '^packages/', pathNot: '^packages/$1/', dependencyTypes: ['local'] }
    ),
    rule(
      'cycle',
      'Files must not load each other in a circle. Only an import of types may close one, within a folder.',
      {},
      { circular: true, viaOnly: { dependencyTypesNot: ['type-only', 'type-import'] } }
    ),
    rule('unresolved', 'The other rules cannot judge this import.', {}, { couldNotResolve: true })
  ],
  options: {
    tsPreCompilationDeps: true,
    exclude: { path: 'node_modules' },
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['quorate-source', 'import', 'node', 'types', 'default']
    }
  }
}
