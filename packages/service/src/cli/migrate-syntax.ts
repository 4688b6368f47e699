/**
 * Declares the subcommands and options of `quorate-service migrate`. `features/move-in/` implements them. Called by
 * `main.ts`.
 */

import type { Argv } from 'yargs'
import { configFolder, namedFolder } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { flagOption as flag, last, list, textOption as text } from '../node/terminal/values.ts'
import { settingOptions, settingsOf } from './daemon-syntax.ts'

const yes = { ...flag('do not ask'), alias: 'y' } as const
/** The options of each command that prints a plan and asks for confirmation. */
const planOptions = { 'dry-run': flag('only show the plan'), yes } as const

/** Adds the options of the commands that copy pins into a running cluster. */
const withCopyOptions = (command: Argv): Argv =>
  command
    .option(
      'host',
      text('host:port, URL or multiaddress of the REST API of a peer [default: $QUORATE_HOST, or the peer of --config]')
    )
    .option('wait', {
      ...text('stop waiting for content when no pin has become complete for this time'),
      default: '2m'
    })
    .option('private', flag('keep the new pins from strangers'))
    .option('public', flag('publish the new pins, even if the source may be private'))
    .options(planOptions)
    .epilog(
      'The cluster must run. Its access token is read from $QUORATE_TOKEN, or a user and password from $CLUSTER_CREDENTIALS.'
    )

const loadCommands = async () => (await import('../features/move-in/index.ts')).commands
const ipfsCluster = async () => await (await loadCommands()).ipfsCluster()
const leaveKubo = async () => await (await loadCommands()).leaveKubo()
const copyPins = async () => await (await loadCommands()).copyPins()

export function migrateCommands(migrate: Argv, io: CommandIo, exit: (code: number) => void): Argv {
  return migrate
    .command(
      ['ipfs-cluster', '$0'],
      'take over the ID, the pins and the Kubo of the IPFS Cluster peer that runs on this machine',
      (command) =>
        command
          .option('from', text('the folder of IPFS Cluster [default: $IPFS_CLUSTER_PATH or ~/.ipfs-cluster]'))
          .option('servers', text('comma list of the IDs of the peers that become servers; the same on all machines'))
          .option('clients', text('comma list of the IDs of further trusted peers'))
          .option('follower', flag('the other peers do not trust this one: it will only store'))
          .option('pins', text('for a stopped peer: the file of `ipfs-cluster-service state export`'))
          .option('allow-empty', flag('accept a peer that lists no pins'))
          .option(
            'skip-comparison',
            flag('do not compare the pinsets of the peers, which is slow for millions of pins')
          )
          .options(settingOptions)
          .options(planOptions),
      async (parsed) => {
        const options = {
          folder: namedFolder(last(parsed.config), io.env),
          from: last(parsed.from),
          servers: list(parsed.servers),
          clients: list(parsed.clients),
          isFollower: parsed.follower,
          pinsFile: last(parsed.pins),
          settings: await settingsOf(parsed, io),
          allowEmpty: parsed['allow-empty'],
          skipComparison: parsed['skip-comparison'],
          dryRun: parsed['dry-run'],
          yes: parsed.yes || parsed.force === true
        }
        exit(await (await ipfsCluster()).runMigrate(options, io))
      }
    )
    .command(
      'leave-kubo',
      'replace the Kubo of this peer by the embedded IPFS node, with its content, names and gateway',
      (command) =>
        command
          .option(
            'kubo-repo',
            text("the repository of Kubo, for its keys [default: $IPFS_PATH, ~/.ipfs, or Kubo's answer]")
          )
          .option('disks', text('comma list of the folders for the content [default: the configuration folder]'))
          .option('skip-names', flag('leave the keys and names of Kubo behind'))
          .option('skip-files', flag('leave the mutable files of Kubo behind'))
          .option('skip-space-check', flag("copy although Kubo's whole repository would not fit"))
          .options(settingOptions)
          .options(planOptions)
          .epilog('Kubo must run. While the peer runs, this only copies: stop the peer and repeat it to switch.'),
      async (parsed) => {
        const options = {
          folder: configFolder(last(parsed.config), io.env),
          kuboRepo: last(parsed['kubo-repo']),
          disks: list(parsed.disks),
          settings: await settingsOf(parsed, io),
          skipNames: parsed['skip-names'],
          skipFiles: parsed['skip-files'],
          skipSpaceCheck: parsed['skip-space-check'],
          dryRun: parsed['dry-run'],
          yes: parsed.yes || parsed.force === true
        }
        exit(await (await leaveKubo()).runLeaveKubo(options, io))
      }
    )
    .command('status', 'list the peers of IPFS Cluster that have not joined yet', {}, async (parsed) => {
      exit(await (await ipfsCluster()).runMigrateStatus(configFolder(last(parsed.config), io.env), io))
    })
    .command(
      'finish',
      'stop waiting for those peers, and turn repair on',
      (command) => command.options({ yes }),
      async (parsed) => {
        const folder = configFolder(last(parsed.config), io.env)
        exit(await (await ipfsCluster()).runMigrateFinish(folder, parsed.yes || parsed.force === true, io))
      }
    )
    .command(
      'kubo <address>',
      'copy the pins of a Kubo daemon and their content into the running cluster',
      (command) =>
        withCopyOptions(command)
          .positional('address', { type: 'string', describe: 'host:port, URL or multiaddress of its RPC API' })
          .option('skip-names', flag('leave the keys and names of Kubo behind'))
          .option('skip-files', flag('leave the mutable files of Kubo behind'))
          .option('api-auth-file', text('file with an AuthSecret of its API.Authorizations [default: $KUBO_API_AUTH]')),
      async (parsed) => exit(await (await copyPins()).runMigrateKubo(parsed, io))
    )
    .command(
      'pinning-service <url>',
      'copy the pins of a Pinning Service API into the running cluster',
      (command) =>
        withCopyOptions(command)
          .positional('url', { type: 'string', describe: 'its endpoint' })
          .option('token-file', text('file with its access token [default: $PINNING_SERVICE_TOKEN]'))
          .option('gateway', text('copy the content from the gateway at this URL [default: the cluster fetches it]')),
      async (parsed) => exit(await (await copyPins()).runMigratePinningService(parsed, io))
    )
}
