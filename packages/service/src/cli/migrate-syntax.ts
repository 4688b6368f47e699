/** The commands and options of `quorate-service migrate`. Called by `main.ts`. */

import type { Argv } from 'yargs'
import { configFolder, namedFolder } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { flagOption as flag, last, list, textOption as text } from '../node/terminal/values.ts'

export function migrateCommands(migrate: Argv, io: CommandIo, exit: (code: number) => void): Argv {
  const load = async () => await (await import('../features/move-in/index.ts')).commands.ipfsCluster()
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
          .option('dry-run', flag('only show the plan'))
          .option('yes', { ...flag('do not ask'), alias: 'y' }),
      async (parsed) => {
        const options = {
          folder: namedFolder(last(parsed.config), io.env),
          from: last(parsed.from),
          servers: list(parsed.servers),
          clients: list(parsed.clients),
          isFollower: parsed.follower,
          pinsFile: last(parsed.pins),
          allowEmpty: parsed['allow-empty'],
          skipComparison: parsed['skip-comparison'],
          dryRun: parsed['dry-run'],
          yes: parsed.yes || parsed.force === true
        }
        exit(await (await load()).runMigrate(options, io))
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
          .option('skip-space-check', flag("copy although Kubo's whole repository would not fit"))
          .option('dry-run', flag('only show the plan'))
          .option('yes', { ...flag('do not ask'), alias: 'y' })
          .epilog('Kubo must run. While the peer runs, this only copies: stop the peer and repeat it to switch.'),
      async (parsed) => {
        const options = {
          folder: configFolder(last(parsed.config), io.env),
          kuboRepo: last(parsed['kubo-repo']),
          disks: list(parsed.disks),
          skipNames: parsed['skip-names'],
          skipSpaceCheck: parsed['skip-space-check'],
          dryRun: parsed['dry-run'],
          yes: parsed.yes || parsed.force === true
        }
        const { commands } = await import('../features/move-in/index.ts')
        exit(await (await commands.leaveKubo()).runLeaveKubo(options, io))
      }
    )
    .command('status', 'list the peers of IPFS Cluster that have not joined yet', {}, async (parsed) => {
      exit(await (await load()).runMigrateStatus(configFolder(last(parsed.config), io.env), io))
    })
    .command(
      'finish',
      'stop waiting for those peers, and turn repair on',
      (command) => command.option('yes', { ...flag('do not ask'), alias: 'y' }),
      async (parsed) => {
        const folder = configFolder(last(parsed.config), io.env)
        exit(await (await load()).runMigrateFinish(folder, parsed.yes || parsed.force === true, io))
      }
    )
}
