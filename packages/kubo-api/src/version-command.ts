/** `version` of the IPFS proxy. With a Kubo daemon, Kubo answers it unless the configuration has a `reported_version`. */

import { type Commands, command, FOR_READERS } from './commands.ts'
import { noEffect } from './options.ts'

export const versionCommand = (version: string): Commands => ({
  version: command({
    ...FOR_READERS,
    // `ipfs` asks for it before each command.
    forNames: true,
    options: { 'number|n': noEffect, commit: noEffect, repo: noEffect, all: noEffect },
    run: async () => ({ Version: version, Commit: '', Repo: '', System: 'quorate', Golang: '' })
  })
})
