/** What the five guides promise their readers: the data of `docs/reference/promises.md`. The position of a promise in its guide is its number. */

import type { shownBy } from './promises-tests.ts'

type Row = readonly [promise: string, tests: readonly (keyof typeof shownBy)[], difference?: string]

export interface Guide {
  readonly id: string
  readonly title: string
  readonly promises: readonly Row[]
}

const manualBootstrap: readonly Row[] = [
  [
    'Only servers store the cluster state. A client can therefore rejoin after its data folder is deleted',
    ['joined', 'secondClient'],
    'A client also stores pinned content. If its folder is deleted, it fetches the content again'
  ],
  [
    'A server started with `-bootstrap` becomes leader without contacting any other server',
    ['leads'],
    '`info` shows `bootstrap_mode = single` for such a server, instead of Consul’s `bootstrap = true`, because Quorate has several ways to bootstrap'
  ],
  ['The log says when a server gains and loses leadership', ['leads', 'returns']],
  [
    'A server logs a warning if the cluster is set up with only one server, or with an even number of servers',
    ['serverCount', 'isolated', 'helpTable'],
    'If you start a single server with plain `daemon`, it logs no warning. With `daemon`, the first peer normally starts alone, and the others join later'
  ],
  [
    'Two servers that were each started with `-bootstrap` refuse to join each other. Each keeps its pins, and logs the IDs of both clusters',
    ['twoLeaders']
  ],
  ['A new server started without `-bootstrap` waits as a Raft follower, with term 0 and an empty log', ['leads']],
  [
    'A server that is waiting for a cluster logs `no known peers, aborting election`, at most once every ten seconds',
    ['leads', 'repeats']
  ],
  [
    '`join` reports how many nodes it reached. If it reaches no node, it prints the error for each address and exits with code 1',
    ['grows', 'failedJoin']
  ],
  ['Joining node A to node B has the same result as joining node B to node A', ['grows', 'eitherSide']],
  [
    'The leader logs each peer that it adds',
    ['grows'],
    'The log line shows the name of the peer, as `members` does, instead of its ID and address'
  ],
  [
    'In a cluster of three servers, `info` on each server shows `num_peers = 2`, the number of other servers',
    ['grows', 'consulInfo']
  ],
  [
    'All servers reach the same `last_log_index` in `info`. The index does not go down when a server restarts after `kill -9`',
    ['grows', 'alone']
  ],
  [
    'In a cluster of three servers, each server lists the other two, and a pin added on one server can be read on another',
    ['grows']
  ],
  [
    'If the server that formed the cluster restarts with `-bootstrap`, the option is ignored. That server therefore cannot make itself leader and accept writes while the other servers are down',
    ['alone']
  ],
  [
    'On Ctrl-C, a leader transfers leadership and exits with code 0. The other nodes then list it as `left`',
    ['returns', 'handOver']
  ],
  [
    'A restarted server rejoins its cluster automatically, unless it left the cluster with `leave`',
    ['returns', 'leave']
  ],
  ['A restarted server receives the writes that it missed while it was down', ['returns']],
  [
    'A client can join through any node, even through another client, and then finds the servers',
    ['client', 'secondClient']
  ],
  ['A client that has joined appears in the catalog of every node', ['client']],
  [
    'A server that formed its own cluster with `-bootstrap` can join another cluster once you delete its `raft` folder. The server keeps its identity',
    ['twoLeaders', 'grows']
  ]
]

const bootstrapExpect: readonly Row[] = [
  [
    'While there is no leader, writes and catalog requests fail with an error that gives the reason, and `/v1/status/leader` is empty',
    ['oneJoin']
  ],
  [
    'Servers started with `-bootstrap-expect=3` form one cluster as soon as the third server joins. The order in which they start does not matter',
    ['sameCommand', 'oneMissing', 'faults']
  ],
  ['The number given to `-bootstrap-expect` includes the server itself', ['isolated', 'corrected']],
  ['Lost messages, network partitions and restarts during the bootstrap never result in two clusters', ['faults']],
  [
    'Some servers may omit `-bootstrap-expect`. If two servers give different numbers, no cluster forms until you correct the numbers',
    ['oneNumber', 'mismatch', 'corrected'],
    '`info` reports the mismatch in the field `waiting_for`, which always shows why a server is waiting'
  ],
  [
    'No cluster forms until at least one server has `-bootstrap-expect`',
    ['noNumber', 'oneNumber'],
    'The server with the lowest peer ID starts forming the cluster, even if only another server has `-bootstrap-expect`. This rule prevents two servers from forming clusters at the same time'
  ],
  [
    'A server that is waiting for more servers logs a warning with the number of servers that it has found',
    ['oneJoin']
  ],
  [
    'Nodes can join with `-join`, `start_join` or `-retry-join`, or find each other by a tag on their cloud instances',
    ['oneJoin', 'sameCommand', 'byTag'],
    'Only AWS tags are built in. For other clouds, `exec=` runs a command of yours that prints the addresses'
  ],
  [
    '`join` also counts the server on which it runs. If you run it on one of three servers with the addresses of all three, it reports that it contacted three nodes',
    ['oneJoin']
  ],
  ['To connect the servers of a new cluster, you can run `join` on any one of them', ['oneJoin', 'eitherSide']],
  [
    'The log shows each server that is discovered, the servers that form the cluster, and the elected leader',
    ['oneJoin'],
    '`attempting bootstrap` appears in the log of every server that forms the cluster, not just one, because each server writes the first Raft log entry itself'
  ],
  ['On the followers, `info` shows the number of peers and the same last log index as on the leader', ['oneJoin']],
  ['After the cluster has formed, a client can join through any member, and then appears in the catalog', ['oneJoin']],
  [
    'A client may start before the servers. It rejects requests about pins until the servers are available',
    ['sameCommand'],
    '`quorate-ctl` exits with code 2 when its request is rejected, as `ipfs-cluster-ctl` does for every API error'
  ],
  ['`-bootstrap` and `-bootstrap-expect` cannot be used together', ['badOptions']],
  ['Three or five servers are recommended', ['serverCount', 'helpTable']],
  ['Once the cluster has formed, `-bootstrap-expect` is ignored, and the log says so', ['sameCommand', 'otherNumber']]
]

const startingTheCluster: readonly Row[] = [
  [
    '`daemon` starts a peer. The peer logs READY once it is a voter and has caught up with the leader',
    ['oneByOne', 'ready']
  ],
  ['`init --consensus raft` selects Raft, and `info` shows the Raft state', ['fixedList']],
  [
    'The cluster stores its own list of members. Changing `init_peerset` after the first start only causes a warning',
    ['changedList']
  ],
  ['Peers that have the same `init_peerset` form a cluster together', ['fixedList']],
  [
    'A new peer cannot enter a running cluster through `init_peerset`. The peer exits with a message that explains how to join',
    ['lateComer']
  ],
  [
    'A peer needs a running IPFS node to be useful',
    ['kuboDown'],
    'A peer becomes READY even if its Kubo daemon is down, because it can still vote and accept pins. The peer reports that Kubo is down'
  ],
  [
    'A peer needs only one working address in its peerstore file to find the others. The peer logs the line number of any invalid line',
    ['dht', 'forgotten']
  ],
  [
    '`init_peerset` takes peer IDs. If you enter an address instead, the error message shows the ID to use',
    ['onlyIds']
  ],
  [
    '`init_peerset` must be the same on all peers. A peer with a different list reports how the lists differ',
    ['forgotten'],
    'If a majority of the peers has the same list, those peers still form the cluster, without the peer whose list differs'
  ],
  [
    'At the first start, the daemon exits if a majority of the peers is not available within `wait_for_leader_timeout`. You can then start it again',
    ['timeout']
  ],
  ['A peer finds the addresses of other peers in its peerstore file or through the DHT', ['dht']],
  ['If a peer is killed during its first start, starting it again succeeds', ['killedStart']],
  ['One peer can start alone, and the other peers can then join it with `--bootstrap`', ['oneByOne']],
  ['Joining with `--bootstrap` needs neither a peerstore file nor `init_peerset`', ['oneByOne']],
  [
    'A peerstore file may contain `/dns4` and `/dns6` addresses. They keep working when the host name points to a new IP address',
    ['fixedList', 'movedName', 'dns6']
  ],
  [
    'Joining with `--bootstrap` replaces any old consensus data of the peer',
    ['backedUp', 'untouched'],
    'The peer keeps a backup of the old data, and changes nothing until the cluster has accepted the peer'
  ],
  [
    'A peer that joins receives the list of members, and immediately writes their addresses to its peerstore file',
    ['oneByOne']
  ],
  ['A peer that joins has the complete pinset by the time it is READY', ['allPins']],
  [
    'While a majority of the servers is down, no new peer can join. The error message names the missing servers',
    ['minority']
  ],
  ['After a peer has joined with `--bootstrap`, later starts need only `daemon`', ['oneByOne']],
  ['`daemon` is enough to restart a single peer, or all peers of the cluster', ['oneRestart', 'fixedList']],
  [
    'An existing peer needs `--bootstrap` again only if it was removed from the cluster',
    ['member', 'backedUp', 'allPins'],
    'A peer that is still a member ignores `--bootstrap` and restarts normally if the address belongs to its own cluster. If the address belongs to a different cluster, the peer backs up its consensus data and joins that cluster, as users of IPFS Cluster expect'
  ],
  ['`peers ls` lists all peers, and shows that each peer sees the same number of other peers', ['oneByOne']],
  ['The log shows the leader and the peers that join', ['oneByOne']]
]

const twoAgents: readonly Row[] = [
  ['On a new agent, `members` lists only the agent itself', ['isolated']],
  [
    'To join, a node needs the address of only one member. It learns about the other members by gossip',
    ['client', 'manyNodes']
  ],
  ['A new node can join through a client as well as through a server', ['joined', 'secondClient']],
  [
    'A ready-made demonstration runs a cluster of two nodes',
    ['script'],
    'The demonstration is the script in [config/two-agents](../../config/two-agents/README.md) instead of a Vagrantfile, so it needs no virtual machines'
  ],
  [
    '`-dev` runs a single server on the loopback interface, and keeps no data after it stops. This mode is not meant for clusters',
    ['dev', 'devAlone']
  ],
  [
    'Node names must be unique. The default name is the host name, and `-node` sets a different name',
    ['names', 'client', 'isolated']
  ],
  ['A node listens only on the address given with `-bind`, and announces that address to other nodes', ['interfaces']],
  [
    'If the machine has several private addresses and you do not choose one, the agent lists the addresses and exits',
    ['interfaces']
  ],
  ['`-server` starts the agent as a server', ['joined']],
  ['A server with `-bootstrap-expect=1` forms a cluster alone, and logs a warning', ['isolated']],
  ['With `-bootstrap-expect` above 1, the cluster forms only when that many servers have joined', ['sameCommand']],
  ['Services defined in the files of `-config-dir` appear in the catalog and in DNS', ['dig']],
  [
    'The agent creates the `-data-dir` folder so that only its own user can access it. The agent rejects a path that is a file, or a folder that another agent is using',
    ['folders']
  ],
  [
    'The commands in Consul’s guide work exactly as written',
    ['isolated'],
    'You must also give each agent a secret, because nodes always encrypt their traffic. Only `-dev` needs no secret'
  ],
  ['Before two agents are joined, `members` on each agent lists only that agent', ['isolated']],
  ['`join` accepts an IP address without a port', ['joined']],
  ['`join` with one address reports that it contacted one node', ['joined']],
  [
    'When one agent joins another, both agents log the join',
    ['joined'],
    'The log line is `adding client …` or `adding server …`, depending on the role of the other agent'
  ],
  [
    '`members` shows the columns Node, Address, Status, Type, Build and Protocol, and prints the same table on both agents',
    ['joined'],
    'An extra column shows the datacenter, as in later versions of Consul'
  ],
  ['Every node learns about all members of the cluster', ['client', 'manyNodes']],
  [
    'Nodes can find each other by a shared cluster name, without any configured address',
    ['noAddress', 'byName', 'atlas'],
    'Consul’s guide uses Atlas, a hosted service that has been shut down. In Quorate, start each node with `--auto-join` and the same cluster secret instead'
  ],
  [
    '`-join` and `start_join` make an agent join other nodes at startup. If none of those nodes responds, the agent exits with code 1',
    ['oneJoin']
  ],
  ['DNS queries for `NAME.node.consul` and `NAME.node.DC.consul` get authoritative responses with a TTL of 0', ['dig']],
  [
    'A DNS name without a datacenter, such as `NAME.node.consul`, is looked up only in the local datacenter',
    ['farDns']
  ],
  ['The HTTP API can return the details of one node, or list all nodes', ['eachOther', 'aliveAgain']],
  ['You can look up a client by querying a server, and a server by querying a client, over DNS or HTTP', ['eachOther']],
  [
    'A node is listed as `left` after Ctrl-C, as `failed` after it is killed, and as `alive` again after a restart',
    ['leftOrFailed', 'aliveAgain']
  ]
]

const datacenters: readonly Row[] = [
  [
    'A datacenter keeps working when another datacenter is unreachable or down, and does not flood its log with errors',
    ['cutLink', 'killedDatacenter']
  ],
  [
    'Each datacenter has its own members. A plain `join` (without `-wan`) between nodes of different datacenters fails',
    ['ownNodes', 'wrongDatacenter']
  ],
  [
    'Each datacenter is bootstrapped independently. Datacenter names are converted to lower case, and the default name is `dc1`',
    ['ownNodes', 'wrongDatacenter']
  ],
  [
    'A single `join -wan` connects all servers of two datacenters. The connected servers form the wide-area pool',
    ['wanJoin']
  ],
  ['`members -wan` lists servers as `NODE.DC`', ['wanJoin']],
  [
    'Clients do not connect to other datacenters. The servers of their own datacenter forward requests for them',
    ['wanClients', 'remoteNodes']
  ],
  ['`join -wan` accepts the addresses of one or more servers', ['wanJoin']],
  ['Before datacenters are joined, `members -wan` on a server lists only that server', ['ownNodes']],
  ['On any node, `/v1/catalog/datacenters` lists all datacenters, with the local datacenter first', ['bothListed']],
  [
    'On any node, `/v1/catalog/nodes?dc=` lists the nodes of another datacenter. The error for an unknown datacenter differs from the error for an unreachable datacenter',
    ['remoteNodes', 'unknownDatacenter', 'goneDatacenter']
  ],
  [
    'The servers of all datacenters must be able to reach each other. The log and `health reachability` report any server that is unreachable',
    ['cutLink', 'killedDatacenter']
  ],
  [
    'Addresses must be routable between datacenters, because there is no NAT traversal',
    ['nat'],
    'For a server behind NAT, set `-advertise-wan`. DNS and the catalog always return that address to callers in other datacenters. Consul does so only with `translate_wan_addrs`. Servers do not use relays or hole punching'
  ]
]

/** What `docs/secure/privacy.md` promises. It is Quorate's own guide, so no row has a difference. */
export const privacy: Guide = {
  id: 'P',
  title: 'Quorate: public and private content',
  promises: [
    ['A stranger finds and fetches what was added', ['added', 'lostIndex']],
    [
      'A stranger hears of no private block, and gets none even if it knows the CID',
      ['withheld', 'restarted', 'lostIndex', 'repaired', 'restored']
    ],
    [
      'Private content becomes public only when somebody publishes it, and is private again when that ends',
      ['published', 'named', 'publicTree']
    ],
    ['No private block enters the Kubo of a member', ['kuboMember']],
    [
      'A private or closed cluster stays so, however a machine joins it, and after a restore',
      ['plainInit', 'forcedInit', 'invited', 'restoredPolicy']
    ]
  ]
}

export const guides: readonly Guide[] = [
  { id: 'S0', title: 'Consul: bootstrapping by hand', promises: manualBootstrap },
  { id: 'S1', title: 'Consul: bootstrapping with an expected number', promises: bootstrapExpect },
  { id: 'S2', title: 'IPFS Cluster: starting the cluster', promises: startingTheCluster },
  { id: 'S3', title: 'Consul: a cluster of two agents', promises: twoAgents },
  { id: 'S4', title: 'Consul: several datacenters', promises: datacenters }
]
