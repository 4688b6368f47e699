/** Which code may import which. dependency-cruiser enforces it in `npm run check`, also for imports of types. Decision 0046 gives the reasons. */

/** The folders of `packages/service/src`. A folder imports only from those below it. */
const folders = [
  'cli', // the command line of quorate-service
  'agent', // starts, runs and stops a process
  'features', // one folder for each feature
  'api', // the operations that callers reach, the REST API, the Pinning Service API, events, metrics and the web page
  'client-role', // clients, and how servers answer them
  'content', // uploads, and the reader of blocks
  'pins', // requests, allocation, status, placement, the tracker and the trash
  'cluster', // the network between the members, and consensus
  'state', // the replicated state on disk
  'node' // the data folder, the log and the table of metrics
]
/** The same for the folders in `cluster/`. */
const clusterFolders = ['bootstrap', 'monitor', 'swarm', 'members', 'consensus', 'network', 'access', 'rpc'].map(
  (name) => `cluster/${name}`
)
/** The same for the folders of the embedded IPFS node. */
const nodeFolders = [
  'thread', // the calls between the main thread and the node's thread
  'pinning', // makes the DAG of a pin complete and durable
  'reading', // reads and fetches single blocks
  'network', // the libp2p host, and what runs on it
  'receiving', // verifies and stores the blocks of uploads
  'routing', // providers and names
  'reach', // the node's public addresses
  'exchange', // the protocols that move blocks
  'transport', // connections, their limits and their messages
  'store' // packs, the index and garbage collection
]
/** The files beside the folders. They may import every folder. */
const entries = ['bin', 'index']

const endpoints = ['api/rest', 'api/pinning-service', 'api/metrics', 'api/dashboard']
/** The files without state that endpoints may import too. */
const forEndpoints = ['state/(log/ops|pins/recent-list)']

const apiPackages = ['http', 'config', 'rules', 'ports', 'ipfs', 'client', 'wire', 'base']

/** The packages that the sources of each package may import. */
const packages = {
  service: ['kubo-api', 'gateway', 'discovery', 'dashboard', 'manual', 'backup', 'raft', 'gossip', ...apiPackages],
  'kubo-api': ['gateway', ...apiPackages],
  gateway: apiPackages,
  discovery: ['http', 'config', 'rules', 'ports', 'client', 'base'],
  http: ['config', 'rules', 'ports', 'ipfs', 'client', 'wire', 'base'],
  config: ['ipfs', 'client', 'base'],
  rules: ['ports', 'ipfs', 'client', 'base'],
  ports: ['ipfs', 'client', 'base'],
  ctl: ['backup', 'client', 'wire', 'base'],
  backup: ['ipfs', 'client', 'base'],
  dashboard: ['client', 'base'],
  simulator: ['raft', 'gossip', 'wire', 'base'],
  ipfs: ['wire', 'base'],
  raft: ['wire', 'base'],
  gossip: ['wire', 'base'],
  manual: [],
  client: [],
  wire: ['base'],
  base: []
}

const service = '^packages/service/src/'
const ipfsNode = '^packages/ipfs/src/embedded/'
const inFolders = (names, parent = service) => `${parent}(${names.join('|')})/`
const inFiles = (names) => `${service}(${names.join('|')})\\.ts$`
const rule = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to })

/** Each of the folders may import only itself and the later ones, out of all that `scope` matches. */
const inOrder = (names, scope, parent = service) =>
  names.map((folder, index) =>
    rule(
      'order-of-folders',
      'A folder imports only from those below it in test/tools/import-rules.mjs. Move the shared part down, or pass it in through an interface.',
      { path: inFolders([folder], parent) },
      { path: scope, pathNot: inFolders(names.slice(index), parent) }
    )
  )

const feature = `${service}features/([^/]+)/`
const featureEntry = `${service}features/[^/]+/index\\.ts$`
const onlyEntry = 'Code outside the folder of a feature imports only its index.ts.'

export default {
  forbidden: [
    ...inOrder(folders, service),
    ...inOrder(clusterFolders, inFolders(clusterFolders)),
    ...inOrder(nodeFolders, `${ipfsNode}[^/]+/`, ipfsNode),
    rule('feature-entry', onlyEntry, { pathNot: feature }, { path: feature, pathNot: featureEntry }),
    rule(
      'feature-entry',
      onlyEntry,
      { path: feature },
      { path: feature, pathNot: [featureEntry, `${service}features/$1/`] }
    ),
    rule(
      'endpoints-use-interfaces',
      'An endpoint calls the rest of the peer through an interface of @quorate/ports. Only agent/ knows the classes behind them.',
      { path: inFolders(endpoints) },
      { path: service, pathNot: [inFolders([...endpoints, 'node/telemetry']), inFiles(forEndpoints)] }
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
        pathNot: [inFolders(folders), inFiles(entries)],
        numberOfDependentsLessThan: 100
      }
    },
    rule(
      'relative-import-of-a-package',
      'Import another package by its name. Only the simulator, which is no package of its own, reaches into the cores of Raft and gossip.',
      { path: '^packages/([^/]+)/src/', pathNot: '^packages/simulator/' },
      { path: '^packages/', pathNot: '^packages/$1/', dependencyTypes: ['local'] }
    ),
    rule(
      'cycle',
      'Files must not import each other in a circle, not even for types. Move the shared part into a file of its own.',
      {},
      { circular: true }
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
