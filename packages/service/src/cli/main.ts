/**
 * Defines the command line of `quorate-service`, which accepts the commands and options of `ipfs-cluster-service`.
 * Called by `bin.ts`.
 *
 * Each command loads its code only when it runs, so that `version`, `--help` and `init` do not load the libraries of
 * the daemon.
 *
 * The exit code is 0 for success and 1 for failure. The daemon, `state export`, `state import` and some `migrate`
 * commands define their own exit codes.
 */

import { errorInLines, escapeOutput, printable, printableError } from '@quorate/base/printable'
import type { RunDaemonOptions } from '@quorate/config'
import yargs, { type Argv } from 'yargs'
import { configFolder } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { copies, flagOption, last, list, textOption, UsageError } from '../node/terminal/values.ts'
import { packageVersion } from '../node/version.ts'
import { configCommands } from './config-syntax.ts'
import { agentOptions, daemonOptions, settingsOf } from './daemon-syntax.ts'
import { type CommandLine, readCommandLine } from './daemon-words.ts'
import { initOptions } from './init-syntax.ts'
import { migrateCommands } from './migrate-syntax.ts'
import { suggest } from './suggestions.ts'

/** Runs the daemon until it ends, and resolves with the exit code. */
export type RunDaemon = (options: RunDaemonOptions) => Promise<number>

/**
 * Runs one command.
 *
 * @param args - the arguments after the name of the program
 * @param loadDaemon - loads the code of the daemon. It is called only for commands that run a peer
 * @returns the exit code
 */
export async function main(
  args: readonly string[],
  plain: CommandIo,
  loadDaemon: () => Promise<RunDaemon>
): Promise<number> {
  const io: CommandIo = {
    ...plain,
    out: (text) => plain.out(escapeOutput(text)),
    err: (text) => plain.err(escapeOutput(text))
  }
  let exitCode = 0
  const exit = (code: number): void => {
    exitCode = code
  }
  let folder: string | undefined
  try {
    const line = readCommandLine(withFileOption(args))
    const words = [...line.words]
    const parser = commands(yargs(words), { io, line, loadDaemon, exit })
    parser.middleware(({ config }) => {
      folder = configFolder(last(config), io.env)
    })
    // Given a callback, yargs passes its output to it instead of printing it. It has output only if help or the version
    // was requested.
    await parser.parseAsync(words, {}, (_error: unknown, _parsed: unknown, output: string) => {
      if (output !== '') io.out(`${output}\n`)
    })
  } catch (error) {
    io.err(`${messageOf(error)}\n`)
    if (folder === undefined || error instanceof UsageError) return 1
    const advice = await (await import('../node/data-folder/ownership.ts')).foreignFileAdvice(folder)
    if (advice !== undefined) io.err(`${advice}\n`)
    return 1
  }
  return exitCode
}

/**
 * Rewrites `-f` to `--file` after `state export`, as IPFS Cluster defines it. Everywhere else, `-f` means `--force`.
 */
function withFileOption(args: readonly string[]): string[] {
  const at = args.findIndex((word, index) => word === 'export' && args[index - 1] === 'state')
  return args.map((word, index) => (at >= 0 && index > at ? word.replace(/^-f(?==|$)/, '--file') : word))
}

/**
 * Returns the text to print for an error: only the message for an expected error, and the stack trace for a likely bug.
 */
function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return printableError(error)
  const isFault = error instanceof TypeError || error instanceof ReferenceError || error.message === ''
  if (!isFault) return printableError(error)
  const stack = error.stack?.replace(error.message, () => printable(error.message)) ?? printable(String(error))
  return stack.split('\n').map(printable).join('\n')
}

interface Context {
  readonly io: CommandIo
  readonly line: CommandLine
  readonly loadDaemon: () => Promise<RunDaemon>
  readonly exit: (code: number) => void
}

function commands(parser: Argv, context: Context): Argv {
  const { io, exit } = context
  const cli = withGlobalOptions(parser, context.line)
  addInit(cli, context)
  addDaemon(cli, context)
  addRecover(cli, context)
  return cli
    .command('config', 'read, check and set the keys of service.json', (config) => configCommands(config, io))
    .command('migrate', 'take over from IPFS Cluster, Kubo or a pinning service. It shows its plan first', (migrate) =>
      migrateCommands(migrate, io, exit)
    )
    .command('state', 'write the pins of this peer to a file, or replace them', (state) =>
      stateCommands(state, context)
    )
    .command(
      'admin-token',
      'create an access token with the role admin. Run it as the user of a running server',
      (command) => command.option('name', textOption('the name of the token in lists and logs [default: local]')),
      async (parsed) => {
        const { runAdminToken } = await import('./admin-token-command.ts')
        await runAdminToken(configFolder(last(parsed.config), io.env), last(parsed.name) ?? 'local', io)
      }
    )
    .command('version', 'print the version', {}, () => {
      io.out(`${packageVersion()}\n`)
    })
    .command('$0', false, {}, async () => {
      // Without a command, print the help, and exit with 1 so that scripts notice.
      io.out(`${await cli.getHelp()}\n`)
      exit(1)
    })
}

type Cli = ReturnType<typeof withGlobalOptions>

function withGlobalOptions(parser: Argv, { words }: CommandLine) {
  return (
    parser
      .scriptName('quorate-service')
      .usage('$0 <command>\n\nA peer that keeps IPFS pins replicated over a group of peers.')
      // Negation is off because `--no-trust` is an option of its own. Repeated options are collected into arrays, and
      // an option that takes one value uses the last.
      .parserConfiguration({ 'boolean-negation': false, 'duplicate-arguments-array': true })
      .exitProcess(false)
      .showHelpOnFail(false)
      .strict()
      .wrap(110)
      .help()
      .alias('help', 'h')
      .version(`quorate-service version ${packageVersion()}`)
      .option('config', {
        alias: 'c',
        ...textOption('configuration folder [default: $QUORATE_PATH, $IPFS_CLUSTER_PATH or ~/.quorate]')
      })
      .option('force', { alias: 'f', ...flagOption('answer questions with yes') })
      .option('debug', { alias: 'd', ...flagOption('log everything') })
      .option('loglevel', { alias: 'l', ...textOption('comma list of level and component:level [default: info]') })
      .fail((message: string | null, error: Error | undefined, usage) => {
        // If `-retry-join provider=aws secret_access_key=…` is written without quotes, its words are reported as
        // unknown arguments. Their values are hidden because they may be secrets.
        const shown = message?.startsWith('Unknown') === true ? message.replace(/=[^\s,]+/g, '=…') : message
        const unknown = /^Unknown \w+: (.*)/.exec(message ?? '')?.[1]?.split(', ')
        const question = unknown === undefined ? '' : suggest(unknown, words, String(usage.help()))
        throw (
          error ??
          errorInLines(
            (text) => new UsageError(text),
            [shown ?? 'unknown command', question, 'See quorate-service --help']
          )
        )
      })
  )
}

function addInit(cli: Cli, { io, exit }: Context): void {
  cli.command(
    'init [source-url]',
    'make a configuration and an identity',
    (init) =>
      init
        .positional('source-url', { type: 'string', describe: 'fetch the configuration from here at each start' })
        .options(initOptions),
    async (parsed) => {
      const { runInit } = await import('./init-command.ts')
      exit(await runInit(parsed, io))
    }
  )
}

function addDaemon(cli: Cli, { io, line, loadDaemon, exit }: Context): void {
  const read = async (parsed: Readonly<Record<string, unknown>>, isAgent: boolean): Promise<RunDaemonOptions> =>
    (await import('./daemon-command.ts')).readDaemonOptions(parsed, line, io.env, {
      isAgent,
      settings: await settingsOf(parsed, io)
    })
  const run = async (options: RunDaemonOptions): Promise<void> => exit(await (await loadDaemon())(options))
  cli
    .command('daemon', 'run the peer', daemonOptions, async (parsed) => run(await read(parsed, false)))
    .command(
      'join <invitation>',
      'configure this machine with an invitation of `quorate-ctl peers invite`, and run it as a member',
      (join) => daemonOptions(join).positional('invitation', { type: 'string', demandOption: true }),
      async (parsed) => {
        const options = await read(parsed, false)
        if (options.dev === true) throw new UsageError('cannot use --dev with an invitation: it runs one server alone')
        const { prepareJoin } = await import('./join-command.ts')
        const bootstrap = await prepareJoin(options.folder, parsed.invitation, io, options.settings, options.client)
        await run({ ...options, bootstrap })
      }
    )
    .command(
      'agent',
      'run the peer with the options of `consul agent`; it needs no `init`',
      agentOptions,
      async (parsed) => run(await read(parsed, true))
    )
}

function addRecover(cli: Cli, { io, exit }: Context): void {
  cli.command(
    'recover',
    'create a new cluster from the data of this server, when a majority of the voters is lost permanently',
    (recover) =>
      recover
        .option('peers', textOption('comma list of the IDs of the peers that are left, this one among them'))
        .option('dry-run', flagOption('only say what this peer holds'))
        .option('yes', { alias: 'y', ...flagOption('do not ask') }),
    async (parsed) => {
      const { runRecover } = await import('./recover-command.ts')
      const peers = list(parsed.peers)
      if (peers.length === 0 && !parsed['dry-run']) throw new UsageError('recover needs --peers, or --dry-run')
      const folder = configFolder(last(parsed.config), io.env)
      exit(await runRecover({ folder, peers, dryRun: parsed['dry-run'], yes: parsed.yes || parsed.force }, io))
    }
  )
}

function stateCommands(state: Argv, { io, exit }: Context): Argv {
  const folderOf = (parsed: Readonly<Record<string, unknown>>): string => configFolder(last(parsed.config), io.env)
  return state
    .command(
      'export',
      'write all pins as JSON, one a line, as ipfs-cluster-service does',
      (command) =>
        command
          .option('file', textOption('write to this file, also -f [default: stdout]'))
          .option('without-owners', {
            type: 'boolean',
            describe: 'in a cluster with owners, write only the pins of the operators'
          })
          .option('stale', { type: 'boolean', describe: 'accept that a stopped server may lack the newest pins' }),
      async (parsed) => {
        const { runStateExport } = await import('./state-command.ts')
        const consents = { withoutOwners: parsed['without-owners'] === true, stale: parsed.stale === true }
        exit(await runStateExport(folderOf(parsed), last(parsed.file), io, consents))
      }
    )
    .command(
      'import [file]',
      'replace all pins by those of a file, or of stdin, at the next start; the members stay',
      (command) =>
        command
          .positional('file', { type: 'string', describe: 'what `state export` wrote' })
          .option('replication-min', {
            alias: 'rmin',
            default: '0',
            ...textOption('fewest copies of every pin; 0: as in the file, -1: on all peers')
          })
          .option('replication-max', {
            alias: 'rmax',
            default: '0',
            ...textOption('most copies of every pin; 0: as in the file, -1: on all peers')
          })
          .option('allocations', {
            alias: 'allocs',
            ...textOption('comma list of the IDs of the peers that are to hold every pin')
          }),
      async (parsed) => {
        if (parsed.file === undefined && parsed.force !== true) {
          throw new UsageError('state import without a file reads the pins from standard input, and needs --force')
        }
        const { runStateImport } = await import('./state-command.ts')
        const args = {
          folder: folderOf(parsed),
          file: parsed.file,
          replicationMin: copies('--replication-min', parsed['replication-min']),
          replicationMax: copies('--replication-max', parsed['replication-max']),
          allocations: list(parsed.allocations),
          force: parsed.force === true
        }
        exit(await runStateImport(args, io))
      }
    )
    .command('cleanup', 'forget the pins and the members of the cluster, and keep a backup', {}, async (parsed) => {
      const { runStateCleanup } = await import('./state-command.ts')
      await runStateCleanup(folderOf(parsed), parsed.force === true, io)
    })
    .command('version', 'print the version of the format in which pins are stored', {}, async () => {
      const { storeFormats } = await import('../node/data-folder/formats.ts')
      io.out(`${storeFormats.state.version}\n`)
    })
    .demandCommand(1, 'state needs a command: export, import, cleanup or version')
}
