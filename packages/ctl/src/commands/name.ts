/** The `name` commands, which manage the cluster's own IPNS names. `ipfs-cluster-ctl` has no equivalent. */

import { createReadStream } from 'node:fs'
import {
  type ClusterName,
  clusterNameCodec,
  keyFormatQuery,
  keyFormats,
  maxKeyFileBytes,
  type NameAnnouncement,
  newKeyQuery,
  parseHumanDuration
} from '@quorate/client'
import type { CommandEntry } from '../command.ts'
import { CtlError, errorMessage } from '../io.ts'
import { layoutSecond, printable } from '../layout.ts'

const oneName = { usage: '<label>', min: 1, max: 1 }

const announcementTexts: Readonly<Record<NameAnnouncement['state'], string>> = {
  announced: 'announced',
  pending: 'not announced yet',
  failing: 'cannot be announced',
  private: 'only members resolve it, because the IPFS node is private',
  unknown: 'the leader does not say whether it is announced'
}

function layoutName({ label, name, published, announcement, content }: ClusterName): string {
  const columns = [label, `/ipns/${name}`, published?.value ?? 'not published']
  if (published !== undefined && announcement !== undefined)
    columns.push(
      `valid until ${layoutSecond(published.expiresAtMs)}`,
      announcementTexts[announcement.state] + (announcement.error === undefined ? '' : `: ${announcement.error}`)
    )
  if (content === undefined || content.state === 'kept') return printable(columns.join(' | '))
  columns.push(`${content.state === 'not-kept' ? 'CONTENT NOT KEPT' : 'content not confirmed'}: ${content.reason}`)
  return printable(columns.join(' | ')) + (content.advice === '' ? '' : `\n    → ${printable(content.advice)}`)
}

async function readKeyFile(path: string, signal: AbortSignal): Promise<Uint8Array> {
  const doing = `reading ${path}`
  let bytes = Buffer.alloc(0)
  try {
    for await (const part of path === '-' ? process.stdin : createReadStream(path, { signal })) {
      bytes = Buffer.concat([bytes, part])
      if (bytes.length > maxKeyFileBytes) throw new Error(`it is no key, because it has over ${maxKeyFileBytes} bytes`)
    }
  } catch (cause) {
    signal.throwIfAborted()
    throw new CtlError(errorMessage(cause), { doing, cause })
  }
  return bytes
}

export const commands: readonly CommandEntry[] = [
  {
    name: 'name create',
    describe: 'Create an IPNS name, whose key stays on the servers',
    examples: ['name create blog'],
    options: {
      type: { type: 'string', default: 'ed25519', describe: 'The type of the key: ed25519 or rsa' },
      size: { type: 'string', describe: 'The bits of an RSA key: 2048, 3072 or 4096' }
    },
    operands: oneName,
    run: async (args, { client, signal, print }) => {
      const { keyType } = args.parsed('type', (type) => newKeyQuery.read(new URLSearchParams({ type })))
      const bits = args.has('size') ? args.integer('size') : undefined
      await print(clusterNameCodec, await client.names.create(args.operands[0]!, { keyType, bits, signal }), layoutName)
    }
  },
  {
    name: 'name publish',
    describe: 'Point a name to a CID or path. Only private content gets a pin, which publishes it',
    examples: ['name publish --ttl 5m blog $CID'],
    options: {
      ttl: { type: 'string', describe: 'How long others may cache the value [default: as before, or 1m]' },
      lifetime: { type: 'string', describe: 'How long each record is valid [default: as before, or 48h]' }
    },
    operands: { usage: '<label> <CID or path>', min: 2, max: 2 },
    run: async (args, { client, signal, print, warn }) => {
      const [ttlMs, lifetimeMs] = ['ttl', 'lifetime'].map((name) =>
        args.has(name) ? args.parsed(name, parseHumanDuration) : undefined
      )
      const name = await client.names.publish(args.operands[0]!, args.operands[1]!, { ttlMs, lifetimeMs, signal })
      if (name.warning !== undefined) await warn(name.warning)
      await print(clusterNameCodec, name, layoutName)
    }
  },
  {
    name: 'name ls',
    describe: 'List the names and their values',
    examples: ['name ls'],
    run: async (_args, { client, signal, print }) => {
      for (const name of await client.names.list({ signal })) await print(clusterNameCodec, name, layoutName)
    }
  },
  {
    name: 'name rename',
    describe: 'Change the label of a name',
    examples: ['name rename blog journal'],
    operands: { usage: '<label> <new label>', min: 2, max: 2 },
    run: async ({ operands }, { client, signal, print }) =>
      await print(clusterNameCodec, await client.names.rename(operands[0]!, operands[1]!, { signal }), layoutName)
  },
  {
    name: 'name versions',
    describe: 'List the versions of a name that `publish` keeps',
    load: async () => (await import('./publish.ts')).nameVersions
  },
  {
    name: 'name rollback',
    describe: 'Switch a name to an earlier version, also a dropped one',
    load: async () => (await import('./publish.ts')).nameRollback
  },
  {
    name: 'name rm',
    describe: 'Remove a name, and delete its key',
    examples: ['name rm blog'],
    options: { yes: { type: 'boolean', describe: 'Confirm that the key is deleted, which cannot be undone' } },
    operands: oneName,
    run: async (args, { client, signal, print }) => {
      const which = args.operands[0]!
      if (!args.flag('yes'))
        throw new CtlError(
          `removing ${JSON.stringify(which)} deletes its key, and cannot be undone. "name export" saves the key. Add --yes to remove it`
        )
      await print(clusterNameCodec, await client.names.remove(which, { signal }), ({ label, name }) =>
        printable(`${label} | /ipns/${name} | removed. Its content and versions stay pinned`)
      )
    }
  },
  {
    name: 'name import',
    describe: 'Create a name from a key of Quorate or Kubo',
    examples: ['name import blog blog.key'],
    operands: { usage: '<label> <key file, or - for standard input>', min: 2, max: 2 },
    run: async ({ operands }, { client, signal, print }) => {
      const key = await readKeyFile(operands[1]!, signal)
      await print(clusterNameCodec, await client.names.import(operands[0]!, key, { signal }), layoutName)
    }
  },
  {
    name: 'name export',
    describe: 'Save the private key of a name in a file',
    examples: ['name export --output blog.key blog'],
    options: {
      output: {
        alias: 'o',
        type: 'string',
        describe: 'A new file, or - to print a PEM key [default: <label>.key or .pem]'
      },
      format: { type: 'string', default: keyFormats[0], describe: keyFormats.join(' or ') }
    },
    operands: oneName,
    run: async (args, { client, signal, io }) => {
      const which = args.operands[0]!
      const { format } = args.parsed('format', (text) => keyFormatQuery.read(new URLSearchParams({ format: text })))
      const isText = format === 'pem-pkcs8-cleartext'
      const path = args.text('output') || `${which.split('/').at(-1)}.${isText ? 'pem' : 'key'}`
      if (path === '-' && !isText) throw new CtlError('option --output - needs --format pem-pkcs8-cleartext')
      const key = await client.names.export(which, { format, signal })
      if (path === '-') return await io.writeOut(Buffer.from(key).toString())
      const { writeFile } = await import('node:fs/promises')
      // Never overwrite an existing file. It may be the only copy of another key, and its permissions may let other
      // users read it.
      await writeFile(path, key, { flag: 'wx', mode: 0o600, flush: true }).catch((cause) => {
        const reason = cause.code === 'EEXIST' ? 'it exists. Choose another file with --output' : errorMessage(cause)
        throw new CtlError(reason, { doing: `writing ${path}`, cause })
      })
      await io.writeErr(
        `saved the key in ${printable(path)}. It is not encrypted, and lets anybody publish under the name\n`
      )
    }
  }
]
