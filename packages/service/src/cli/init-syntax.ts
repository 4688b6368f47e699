/** The options of `quorate-service init`. `main.ts` declares them, and `init-command.ts` reads them. */

import { flagOption, textOption } from '../node/terminal/values.ts'
import { settingOptions } from './daemon-syntax.ts'

export const initOptions = {
  consensus: { default: 'raft', ...textOption('raft is the only one') },
  datastore: {
    choices: ['leveldb', 'pebble', 'badger', 'badger3'],
    ...textOption('accepted for ipfs-cluster-service; the datastore is LevelDB')
  },
  ipfs: textOption(
    'embedded, or host:port, URL or multiaddress of the RPC API of a Kubo daemon [default: $CLUSTER_IPFSHTTP_NODEMULTIADDRESS or embedded]'
  ),
  ...settingOptions,
  'custom-secret': { alias: 's', ...flagOption('ask for the secret of the cluster (or use --secret-file)') },
  peers: textOption('comma list of addresses of the other first peers, each ending in /p2p/<peer ID>'),
  randomports: flagOption('listen on ports that are free now'),
  'new-identity': flagOption('make a cloned folder a new peer that keeps its content and configuration'),
  'new-ipfs-key': flagOption('replace only the key of the embedded IPFS node; the peer stays a member')
} as const
