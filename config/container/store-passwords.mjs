#!/usr/bin/env node
/**
 * Replaces the passwords in `service.json` by those of the variables. The first start has written the variables into that file, and a password that
 * was changed since must not stay there, or become valid again when its variable is removed. Usage: store-passwords.mjs FILE
 */

import { lstatSync, readFileSync, renameSync, writeFileSync } from 'node:fs'

const [file] = process.argv.slice(2)
try {
  const document = JSON.parse(readFileSync(file, 'utf8'))
  const before = JSON.stringify(document)
  for (const [name, api] of Object.entries(document.api ?? {})) {
    const pairs = process.env[`CLUSTER_${name.toUpperCase()}_BASICAUTHCREDENTIALS`]?.split(',')
    const users = pairs?.map((pair) => /^\s*([^:]+?)\s*:(.+)$/s.exec(pair)?.slice(1))
    // Commands such as `state export` do not pass the entry point, and find QUORATE_API_PASSWORD only in this file.
    const isStored = api?.basic_auth_credentials || (api && process.env.QUORATE_API_PASSWORD)
    if (isStored && users?.every(Boolean)) api.basic_auth_credentials = Object.fromEntries(users)
  }
  // A link leads to a file that somebody else manages.
  if (JSON.stringify(document) !== before && lstatSync(file).isFile()) {
    writeFileSync(`${file}.new`, `${JSON.stringify(document, null, 2)}\n`, { mode: 0o600, flush: true })
    renameSync(`${file}.new`, file)
  }
} catch (error) {
  // The message of a syntax error quotes the file, which has secrets. The daemon reports such a file itself.
  if (error.code !== undefined) console.error(`warning: the old passwords stay in ${file}: ${error.message}`)
}
