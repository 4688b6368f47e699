/** The options of `quorate-service migrate kubo` and `migrate pinning-service`. */

import type { Argv } from 'yargs'
import type { CommandIo } from '../node/terminal/io.ts'
import { flagOption, textOption } from '../node/terminal/values.ts'

const withSharedOptions = (command: Argv): Argv =>
  command
    .option(
      'host',
      textOption('multiaddress or URL of the REST API of a peer [default: $QUORATE_HOST, or the peer of --config]')
    )
    .option('wait', {
      ...textOption('stop waiting for content when no pin has become complete for this time'),
      default: '2m'
    })
    .option('dry-run', flagOption('only show the plan'))
    .option('yes', { alias: 'y', ...flagOption('do not ask') })
    .epilog(
      'The cluster must run. Its access token is read from $QUORATE_TOKEN, or a user and password from $CLUSTER_CREDENTIALS.'
    )

export function migrateSourceCommands(migrate: Argv, io: CommandIo, exit: (code: number) => void): Argv {
  const load = async () => await (await import('../features/move-in/index.ts')).commands.copyPins()
  return migrate
    .command(
      'kubo <address>',
      'copy the pins of a Kubo daemon and their content into the running cluster',
      (command) =>
        withSharedOptions(command)
          .positional('address', { type: 'string', describe: 'multiaddress or URL of its RPC API' })
          .option(
            'api-auth-file',
            textOption('file with an AuthSecret of its API.Authorizations [default: $KUBO_API_AUTH]')
          ),
      async (parsed) => exit(await (await load()).runMigrateKubo(parsed, io))
    )
    .command(
      'pinning-service <url>',
      'copy the pins of a Pinning Service API into the running cluster',
      (command) =>
        withSharedOptions(command)
          .positional('url', { type: 'string', describe: 'its endpoint' })
          .option('token-file', textOption('file with its access token [default: $PINNING_SERVICE_TOKEN]'))
          .option(
            'gateway',
            textOption('copy the content from the gateway at this URL [default: the cluster fetches it]')
          ),
      async (parsed) => exit(await (await load()).runMigratePinningService(parsed, io))
    )
}
