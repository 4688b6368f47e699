/**
 * Implements the `version` command. If the IPFS node is Kubo, the command is forwarded instead, unless
 * `reported_version` is configured.
 */

import { type Commands, command, FOR_READERS } from './commands.ts'
import { noEffect } from './options.ts'

export const versionCommand = (version: string): Commands => ({
  version: command({
    ...FOR_READERS,
    // Tokens that are restricted to certain names need this command too, because `ipfs` sends it before every other
    // command.
    forNames: true,
    options: { 'number|n': noEffect, commit: noEffect, repo: noEffect, all: noEffect },
    run: async () => ({ Version: version, Commit: '', Repo: '', System: 'quorate', Golang: '' })
  })
})
