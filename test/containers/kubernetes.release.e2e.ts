/** Takes a cluster from its installation to a reinstallation on a real kubelet, with the commands of the chart's README, while a client uploads and reads files. */

import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { until } from '../e2e/support/daemon.ts'
import { Section } from '../e2e/support/manual.ts'
import { type Bed, createBed, skip } from './bed.ts'
import { buildImages, IMAGES } from './images.ts'
import { Load, summarize, type Targets } from './load.ts'

const PAGE = 'config/helm/README.md'
const CTL = 'kubectl exec quorate-server-0 -- quorate-ctl --force-http'
const SET = 'helm upgrade quorate config/helm --reset-then-reuse-values --wait --timeout 30m --set'
const PATIENCE_MS = 600_000

describe('a cluster on Kubernetes', { skip }, () => {
  let bed: Bed
  let load: Load
  let targets: Targets
  before(async () => {
    bed = await createBed('kubernetes')
    await buildImages(bed)
  })
  after(async () => {
    await load?.stop()
    await bed?.stop()
  })

  const withImage = (command: string, image: string): string => command.replace('YOUR-REGISTRY/quorate:TAG', image)

  async function type(heading: string, change = (command: string): string => command): Promise<void> {
    for (const command of new Section(PAGE, heading).left) await bed.run(change(command))
  }

  /** Checks that exactly these peers are members, waits until they have all their copies, and reads the content. */
  async function assertWhole(servers: number, clients: number): Promise<void> {
    const names = (role: string, count: number) => Array.from({ length: count }, (_, at) => `quorate-${role}-${at}`)
    const members = (await bed.run(`${CTL} --enc json peers ls`)).match(/(?<="peername": ")[^"]*/g)
    assert.deepEqual(members?.sort(), [...names('client', clients), ...names('server', servers)])
    const isSettled = async (): Promise<boolean> => {
      const { pinned: _pinned, ...others } = JSON.parse(await bed.run(`${CTL} --enc json status --count`)).copies
      return Object.values(others).every((count) => count === 0)
    }
    await until('no copy is missing', isSettled, PATIENCE_MS, 2000)
    await load.verify()
  }

  async function planned(t: TestContext, action: () => Promise<unknown>): Promise<void> {
    t.diagnostic(summarize(await load.withoutFailures(action)))
  }

  it('is installed with the previous release', async (t) => {
    const install = withImage(new Section(PAGE).take('helm install'), IMAGES.old)
    // With two copies, removing or stopping two peers can take all copies of a pin. Seven pods must fit on two processors.
    await bed.run(`${install} --set network=private,gateway=true,clients.replicas=1,servers.storageMax=1Gi \
      --set replication.min=2,replication.max=2,servers.resources.requests.cpu=50m,clients.resources.requests.cpu=50m`)
    const credentials = await bed.run(`${new Section(PAGE).take('export')}; printf %s "$CLUSTER_CREDENTIALS"`)
    targets = { apis: ['http://quorate:9094'], gateways: ['http://quorate:8080'], credentials }
    load = await Load.start(bed, targets)
    // Kubernetes routes a service to its pods only a moment after they are ready.
    await load.during(async () => undefined)
    await planned(t, async () => undefined)
    await assertWhole(3, 1)
  })

  it('is upgraded without a failed request', async (t) => {
    await planned(t, () => type('Upgrade', (command) => withImage(command, IMAGES.current)))
    await assertWhole(3, 1)
  })

  it('grows to five servers and two clients, without a failed request', async (t) => {
    await planned(t, () => type('Add peers'))
    await planned(t, () => load.progress({ writes: 60 }))
    await assertWhole(5, 2)
  })

  it('shrinks to three servers and one client without a failed request', async (t) => {
    await planned(t, () => type('Remove peers'))
    await assertWhole(3, 1)
  })

  it('refuses to shrink if the peers that stay cannot take the content', async () => {
    const ofServers = (words: string) => bed.run(`for at in 0 1 2; do ${CTL} ${words} quorate-server-$at || true; done`)
    const { id } = JSON.parse(await bed.run(`${CTL.replace('server', 'client')} --enc json id`))
    const onClient = `--rmin 1 --rmax 1 --allocations ${id}`
    await bed.run(`${CTL} add --wait ${onClient} /etc/hostname`)
    await ofServers('--timeout 5 peers drain')
    const { status, stderr } = await bed.attempt(`${SET} clients.replicas=0`)
    assert.notEqual(status, 0, stderr)
    assert.match(await bed.run('kubectl logs job/quorate-shrink'), /no other peer can take them.*upgrade is refused/s)
    await ofServers('peers drain --cancel')
    await bed.run(`${SET} clients.replicas=0`)
    await assertWhole(3, 0)
  })

  it('lets a removed peer with its old volume join again', async (t) => {
    await planned(t, () => bed.run(`${SET} clients.replicas=1`))
    await assertWhole(3, 1)
  })

  it('replaces a peer that has lost its volume', async (t) => {
    const { left } = new Section(PAGE, 'Replace a lost volume')
    const [doctor, remove] = left.splice(-2)
    const phase = await load.during(async () => {
      for (const command of left) await bed.run(command)
      const advised = async () => /peers rm (12D3\w+)/.exec((await bed.attempt(doctor!)).stdout)?.[1]
      const id = await until('doctor names the lost peer', advised, PATIENCE_MS, 2000)
      await bed.run(remove!.replace('LOST-ID', id))
    })
    t.diagnostic(summarize(phase))
    await assertWhole(3, 1)
  })

  it('serves content without a majority, and is recovered', async (t) => {
    const page = new Section(PAGE, 'Recover from a lost majority')
    // No recovery brings back a pin whose two copies were both on the lost volumes.
    await bed.run(
      `${CTL} peers drain quorate-server-1 & ${CTL} peers drain quorate-server-2 || [ $? = 4 ]; wait $! || [ $? = 4 ]`
    )
    // The new pods stay pending until the reads were counted.
    await bed.run(`kubectl cordon bed; ${page.take('kubectl delete pvc')}; ${page.take('kubectl delete pod')}`)
    await bed.run('kubectl wait pod/quorate-server-0 --for=condition=Ready=false --timeout=5m')
    await load.use({ ...targets, gateways: ['http://quorate-gateway:8080'] })
    const phase = await load.during(async () => {
      await load.progress({ reads: 50 })
      await load.use(targets)
      await bed.run('kubectl uncordon bed')
      const id = /^Peer (\S+)/m.exec(await bed.run(page.take('kubectl exec')))![1]!
      for (const command of page.left) await bed.run(command.replace('PEER-ID', id))
    })
    t.diagnostic(summarize(phase))
    const ofGateway = phase.reads.failures.filter((failure) => failure.includes('quorate-gateway'))
    assert.deepEqual(ofGateway, [])
    await assertWhole(3, 1)
  })

  it('keeps everything when it is installed again', async (t) => {
    await type('Install again')
    await planned(t, async () => undefined)
    await assertWhole(3, 1)
  })
})
