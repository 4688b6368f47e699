/** The tests for all IPFS connectors, with the connector for Kubo and a real Kubo. */

import { createKuboConnector } from '../../packages/ipfs/src/kubo/kubo-connector.ts'
import { ipfsConnectorSuite } from '../../packages/ipfs/test/connector-suite.ts'
import { embeddedNode, quiet } from '../../packages/ipfs/test/embedded/embedded-node.ts'
import { Kubo, withoutKubo } from './support/kubo.ts'

ipfsConnectorSuite('Kubo', {
  skip: withoutKubo || undefined,
  create: async () => {
    const kubo = await Kubo.init()
    try {
      const connector = createKuboConnector({ nodeMultiaddress: (await kubo.start()).api, logger: quiet })
      await connector.start()
      const remove = async (): Promise<void> => {
        try {
          await connector.stop()
        } finally {
          await kubo.remove()
        }
      }
      return { connector, remove }
    } catch (error) {
      await kubo.remove()
      throw error
    }
  },
  createOther: () => embeddedNode(),
  keepsRecursivePins: true
})
