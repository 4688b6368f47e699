/**
 * Implements `quorate-service init [source-url]`. `node/data-folder/init.ts` creates the folder. Called by `main.ts`.
 */

import type { Arguments, InferredOptionTypes } from 'yargs'
import type { InitOptions } from '../node/data-folder/init.ts'
import { configFolder } from '../node/data-folder/paths.ts'
import { type CommandIo, Questions } from '../node/terminal/io.ts'
import { kuboMultiaddr } from '../node/terminal/kubo-address.ts'
import { last, list, UsageError } from '../node/terminal/values.ts'
import { settingsOf } from './daemon-syntax.ts'
import { initOptions } from './init-syntax.ts'

type InitArguments = Arguments<InferredOptionTypes<typeof initOptions> & { 'source-url': string | undefined }>

/** @returns the exit code: 0 if the folder was created, 1 if the user declined or an argument is invalid */
export async function runInit(parsed: InitArguments, io: CommandIo): Promise<number> {
  if (parsed['new-identity'] || parsed['new-ipfs-key']) return await runRenewal(parsed, io)
  const sourceUrl = parsed['source-url']
  const consensus = last(parsed.consensus) ?? 'raft'
  const peers = list(parsed.peers)
  const ipfs = last(parsed.ipfs)
  const settings = await settingsOf(parsed, io)
  if (consensus !== 'raft') {
    const reason =
      consensus === 'crdt'
        ? 'Quorate agrees by raft only; leave --consensus out, or say --consensus raft'
        : 'it must be raft'
    throw new UsageError(`cannot use --consensus ${consensus}: ${reason}`)
  }
  if (sourceUrl !== undefined && !/^https?:\/\/[^/]/.test(sourceUrl)) {
    throw new UsageError(`cannot use the source ${sourceUrl}: it must be an http or https address`)
  }
  const others: Readonly<Record<string, string | false>> = {
    'cluster.secret': parsed['custom-secret'] && '--custom-secret',
    'consensus.raft.init_peerset': peers.length > 0 && '--peers',
    'ipfs_connector.ipfshttp.node_multiaddress': ipfs !== undefined && '--ipfs'
  }
  for (const { option, key } of settings) {
    const other = sourceUrl === undefined ? others[key.name] : 'a source'
    if (other) throw new UsageError(`cannot use ${option} with ${other}, which also decides ${key.name}`)
  }
  if (ipfs !== 'embedded' && ipfs !== 'localhost' && /^[\w-]+$/.test(ipfs ?? '')) {
    // A single word, such as `kubo`, is more likely a mistaken keyword than the name of a host.
    throw new UsageError(
      `cannot use --ipfs ${ipfs}. Did you mean "embedded"? For Kubo, give an address such as 127.0.0.1:5001`
    )
  }
  // The import is dynamic, because loading libp2p's key functions would slow down commands such as `version`.
  const { initFolder } = await import('../node/data-folder/init.ts')
  using questions = new Questions(io)
  const options: InitOptions = {
    folder: configFolder(last(parsed.config), io.env),
    env: io.env,
    settings,
    ...(ipfs !== undefined && {
      ipfs: ipfs === 'embedded' ? { kind: 'embedded' } : { kind: 'ipfshttp', nodeMultiaddress: kuboMultiaddr(ipfs) }
    }),
    peers,
    randomPorts: parsed.randomports,
    source: sourceUrl,
    confirmOverwrite: async (file) =>
      parsed.force === true || (await questions.confirm(`${file} exists and will be overwritten.`)),
    say: (message) => io.err(`${message}\n`),
    ...(parsed['custom-secret'] && {
      secret: async () =>
        (await questions.ask('Enter the cluster secret (32 bytes in hexadecimal): ', { hidden: true })) ?? ''
    })
  }
  if (!(await initFolder(options))) {
    io.err('nothing was changed\n')
    return 1
  }
  if (settings.some(({ option }) => option === '--close-apis'))
    io.err('the APIs need an access token. When the peer is running, `quorate-service admin-token` creates one.\n')
  return 0
}

/** Runs `--new-identity` or `--new-ipfs-key`. Neither writes a configuration, so the other options are refused. */
async function runRenewal(parsed: InitArguments, io: CommandIo): Promise<number> {
  const own = parsed['new-identity'] ? 'new-identity' : 'new-ipfs-key'
  const isGiven = ([name, option]: [string, object]): boolean =>
    name !== own && parsed[name] !== undefined && parsed[name] !== ('default' in option ? option.default : undefined)
  const [name] = Object.entries(initOptions).find(isGiven) ?? []
  const other = name === undefined ? parsed['source-url'] : `--${name}`
  if (other !== undefined)
    throw new UsageError(`cannot use ${other} with --${own}. To change a setting, use \`quorate-service config set\``)
  const { runNewIdentity, runNewIpfsKey } = await import('./new-identity-command.ts')
  const folder = configFolder(last(parsed.config), io.env)
  return await (own === 'new-identity' ? runNewIdentity(folder, parsed.force === true, io) : runNewIpfsKey(folder, io))
}
