/** Declares the subcommands of `quorate-service config`, which `config-command.ts` implements. Called by `main.ts`. */

import type { Argv } from 'yargs'
import { configFolder } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { flagOption, last } from '../node/terminal/values.ts'
import { settingOptions } from './daemon-syntax.ts'

const load = () => import('./config-command.ts')

export function configCommands(config: Argv, io: CommandIo): Argv {
  const folderOf = (parsed: Readonly<Record<string, unknown>>): string => configFolder(last(parsed.config), io.env)
  return config
    .command(
      'get [key]',
      'print the value of a key, or all keys of a section or of the file',
      (command) =>
        command
          .positional('key', { type: 'string', describe: 'such as api.restapi.rate_limit, or api.restapi' })
          .option('show-secrets', flagOption('also print secrets and passwords'))
          .example('$0 config get ipfs_connector.embedded.network', ''),
      async (parsed) => (await load()).runConfigGet(folderOf(parsed), parsed.key ?? '', parsed['show-secrets'], io)
    )
    .command(
      'set [words..]',
      'check values and write them to service.json',
      (command) =>
        command
          .positional('words', { type: 'string', array: true, describe: 'KEY VALUE or KEY=VALUE; may be repeated' })
          .options(settingOptions)
          .example('$0 config set api.restapi.rate_limit 20', '')
          .example('$0 config set api.gateway.allowed_hosts a.org,b.org', '')
          .example(`$0 config set cluster.mirrors '["dc2"]'`, '')
          .example('$0 config set --close-apis', ''),
      async (parsed) => (await load()).runConfigSet(folderOf(parsed), parsed.words ?? [], parsed, io)
    )
    .command(
      'unset <keys..>',
      'return keys to their defaults, or remove a section',
      (command) =>
        command
          .positional('keys', { type: 'string', array: true, demandOption: true })
          .example('$0 config unset api.restapi.rate_limit', ''),
      async (parsed) => (await load()).runConfigUnset(folderOf(parsed), parsed.keys, parsed.force === true, io)
    )
    .command('check', 'fail if the daemon would refuse the configuration', {}, async (parsed) =>
      (await load()).runConfigCheck(folderOf(parsed), io)
    )
    .demandCommand(1, 'config needs a command: get, set, unset or check')
}
