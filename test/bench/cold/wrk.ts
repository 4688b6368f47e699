/** Small files with CID version 1, asked for by `wrk`, which needs less of the processors than `load.ts` and checks less. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/support/daemon.ts'
import { pinnedEverywhere } from '../cluster/measures.ts'
import { makeFolder, SMALL_FILE_BYTES } from './inputs.ts'
import { CONNECTIONS, download } from './load.ts'
import { add, type Options, PATIENCE_MS, type Scenario, settle } from './scenario.ts'

export function wrkReads(options: Options): Scenario {
  const { short, scratch, files: count = short ? 20 : 1_000 } = options
  const [folder, script] = [join(scratch, 'folder'), join(scratch, 'requests.lua')]
  const [first] = makeFolder(folder, count)
  writeFileSync(
    script,
    `function request() return wrk.format("GET", wrk.path .. "/file-" .. math.random(0, ${count - 1}) .. ".bin") end
    function done(s) print("result", s.requests, s.duration, s.bytes, s.errors.status + s.errors.read + s.errors.timeout) end`
  )
  const what = `gateway-wrk: files of 10 KB with CID version 1, in a folder of ${count.toLocaleString('en')}`
  return {
    rows: [
      { what, unit: '/s', goal: 5 },
      { what: `${what}, warm`, unit: '/s' }
    ],
    measure: async (peers) => {
      const cid = await add(peers, folder, { ...options, cidVersion: 1 })
      await pinnedEverywhere(peers.apis, [cid], PATIENCE_MS)
      const rate = async (): Promise<number> => {
        await settle(peers)
        const load = ['-t1', `-c${CONNECTIONS}`, `-d${short ? 1 : 3}`, '-s', script]
        const { stdout, stderr } = await run(['wrk'], [...load, `${peers.gateways[0]}/ipfs/${cid}`])
        const [requests = 0, microseconds = 0, bytes = 0, errors] =
          /^result\t(.*)/m.exec(stdout)?.[1]?.split('\t').map(Number) ?? []
        if (errors !== 0 || bytes < requests * SMALL_FILE_BYTES) throw new Error(`wrk printed ${stdout}${stderr}`)
        return (1e6 * requests) / microseconds
      }
      const rates = [await rate(), await rate()]
      await download(peers.gateways[0]!, { path: `/ipfs/${cid}/${first!.name}`, content: first!.content })
      return rates
    }
  }
}
