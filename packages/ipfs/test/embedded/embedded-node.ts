/** Creates embedded nodes for tests. They listen on loopback and use temporary folders. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import { createEmbeddedConnector } from '../../src/embedded/thread/embedded-connector.ts'
import type { ConnectorLimits } from '../../src/limits.ts'
import type { SuiteNode } from '../connector-suite.ts'

export const quiet: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined
}

export const temporaryFolder = (): Promise<string> => mkdtemp(join(tmpdir(), 'quorate-ipfs-'))

export interface TestNode extends SuiteNode {
  readonly folder: string
}

/** A started node. */
export async function embeddedNode(
  init: { folder?: string; storageMaxBytes?: number; logger?: Logger; limits?: Partial<ConnectorLimits> } = {}
): Promise<TestNode> {
  const folder = init.folder ?? (await temporaryFolder())
  const connector = createEmbeddedConnector({
    folder,
    network: 'private',
    listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'],
    storageMaxBytes: init.storageMaxBytes ?? 0,
    logger: init.logger ?? quiet,
    limits: init.limits ?? {}
  })
  connector.embedded!.setEmbedder({ missingPins: async function* () {}, onPinsLost: () => undefined })
  await connector.start()
  const remove = async () => {
    await connector.stop()
    await rm(folder, { recursive: true, force: true })
  }
  return { connector, folder, remove }
}
