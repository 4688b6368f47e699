/** The chart in config/helm: Kubernetes accepts its objects, and the commands of its pods form a cluster on the test bed. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parseAllDocuments } from 'yaml'
import { eventually } from '../support/cluster-check.ts'
import {
  AS_IMAGE_USER,
  type Container,
  type ContainerSpec,
  checkCopies,
  createContainers,
  restartWithOtherAddresses,
  start
} from '../support/containers.ts'
import { run, secret } from '../support/daemon.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const [helm, etcd, apiServer] = [outsideProgram('helm'), outsideProgram('etcd'), outsideProgram('kube-apiserver')]
const CHART = fileURLToPath(new URL('../../../config/helm', import.meta.url))
const VALUES = [
  '--namespace=store',
  '--set=image=quorate:test,network=private,clients.replicas=1,gateway=true,servers.storageMax=40Gi',
  '--set=ingress.gatewayHost=files.example.org,ingress.apiHost=api.example.org,podLabels.team=a,service.type=NodePort',
  '--set-json=extraVolumes=[{"name":"lists","configMap":{"name":"lists"}}]',
  '--set-json=extraVolumeMounts=[{"name":"lists","mountPath":"/lists"}]',
  '--set-json=envFrom=[{"secretRef":{"name":"backup"}}]'
]

const CTL = 'quorate-ctl --force-http'

type Probe = { readonly httpGet: { readonly path: string; readonly port: string } }

interface PodContainer extends Readonly<Record<'startupProbe' | 'livenessProbe' | 'readinessProbe', Probe>> {
  readonly args: readonly string[]
  readonly ports: readonly { name: string; containerPort: number }[]
  readonly env: readonly { name: string; value?: string; valueFrom?: Record<string, { key: string }> }[]
}

/** The fields that the tests read, of all kinds of objects. */
interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly data: Readonly<Record<string, string>>
  readonly spec: {
    readonly replicas: number
    readonly serviceName: string
    readonly publishNotReadyAddresses?: boolean
    readonly template: { readonly spec: { readonly containers: readonly PodContainer[] } }
  }
}

async function render(): Promise<Manifest[]> {
  const { code, stdout, stderr } = await run(helm.command, ['template', 'quorate', CHART, ...VALUES])
  assert.equal(code, 0, stderr)
  return parseAllDocuments(stdout).flatMap((document) => document.toJS() ?? [])
}

/** The pods as the kubelet would start them, with the names that DNS has before they are ready. */
function podsOf(manifests: readonly Manifest[], role: string): (ContainerSpec & { container: PodContainer })[] {
  const find = (kind: string, name: string) => manifests.find((one) => one.kind === kind && one.metadata.name === name)!
  const { data } = find('Secret', 'quorate')
  const { replicas, serviceName, template } = find('StatefulSet', `quorate-${role}`).spec
  const container = template.spec.containers[0]!
  const domain = `${serviceName}.store.svc.cluster.local`
  return Array.from({ length: replicas }, (_, ordinal) => {
    const hostname = `quorate-${role}-${ordinal}`
    const env: Record<string, string> = {}
    for (const { name, value, valueFrom } of container.env) {
      const { secretKeyRef, configMapKeyRef } = valueFrom ?? {}
      if (secretKeyRef !== undefined) env[name] = atob(data[secretKeyRef.key]!)
      else if (configMapKeyRef !== undefined) env[name] = find('ConfigMap', 'quorate').data[configMapKeyRef.key]!
      else env[name] = value ?? hostname
    }
    env.CLUSTER_LEAVEDRAINTIME = '1s'
    const args = container.args.map((word) => word.replace(/\$\((\w+)\)/g, (_, name: string) => env[name]!))
    const names = find('Service', serviceName).spec.publishNotReadyAddresses ? [`${hostname}.${domain}`, domain] : []
    return { hostname, names, args, env, container }
  })
}

/** One server is down and returns with another password, and another one has lost its volume. */
async function loseMajorityAndRecover(pods: readonly Container[]): Promise<void> {
  const [first, second, third, client] = pods as [Container, Container, Container, Container]
  const cid = (await first.host.run(`echo kept > file && ${CTL} add --wait -Q file`)).trim()
  const { id } = JSON.parse(await first.host.run(`${CTL} --enc json id`)) as { id: string }
  for (const { host } of [second, third]) await host.daemon.stop()
  await third.host.run('rm -r volume/*')
  start(third)
  const offline = ({ host }: Container, words: string) => host.run(`${AS_IMAGE_USER} quorate-offline ${words}`)
  assert.match(await offline(first, 'recover --dry-run'), /Log ends at/)
  assert.match(await offline(first, `recover --yes --peers ${id}`), /this peer is its only voter/)
  second.host.env.CLUSTER_RESTAPI_BASICAUTHCREDENTIALS = second.host.env.CLUSTER_CREDENTIALS = 'admin:changed'
  await start(second).logged('listening')
  for (const pod of [second, client])
    await offline(pod, `daemon --bootstrap /dns4/${first.names![0]}/tcp/9096/p2p/${id}`)
  await eventually('all four hold the file', async () => {
    assert.equal((await first.host.run(`${CTL} status ${cid}`)).match(/: PINNED/g)?.length, 4)
  })
  const stored = JSON.parse(await second.host.run('cat volume/service.json'))
  assert.deepEqual(stored.api.restapi.basic_auth_credentials, { admin: 'changed' })
}

describe('the Helm chart', { skip: skipWithoutHosts || helm.skip }, () => {
  it('passes helm lint, and refuses a misspelt value', async () => {
    const lint = await run(helm.command, ['lint', '--strict', CHART, ...VALUES])
    assert.equal(lint.code, 0, lint.stdout)
    const { stderr } = await run(helm.command, ['template', CHART, ...VALUES, '--set=servers.replica=5'])
    assert.match(stderr, /replica'? (?:is )?not allowed/)
    const size = await run(helm.command, ['template', CHART, ...VALUES, '--set=clients.storageMax=40 gigs'])
    assert.match(size.stderr, /storageMax.*does not match/is)
  })

  it('starts pods that form a cluster, also after all addresses have changed, and keeps a peer out that has left', async (t) => {
    const manifests = await render()
    const specs = [...podsOf(manifests, 'server'), ...podsOf(manifests, 'client')]
    const bed = await Bed.of(t)
    const pods = await createContainers(bed, specs)
    const [first, client] = [pods[0]!, pods.at(-1)!]
    const { container, names } = specs[0]!
    const statusAt = async (port: string, path: string): Promise<number> => {
      const { containerPort } = container.ports.find(({ name }) => name === port)!
      return (await client.host.http(`http://${names![0]}:${containerPort}${path}`)).status
    }
    const probe = ({ httpGet }: Probe): Promise<number> => statusAt(httpGet.port, httpGet.path)
    const probes = () =>
      Promise.all([container.startupProbe, container.livenessProbe, container.readinessProbe].map(probe))

    start(client)
    await start(first).logged('waiting for 2 more servers')
    assert.deepEqual(await probes(), [204, 204, 503])
    for (const pod of pods.slice(1, -1)) start(pod)
    for (const { host } of pods) assert.doesNotMatch((await host.daemon.ready()).log, /is ignored|without a password/)

    await restartWithOtherAddresses(bed, pods)
    await checkCopies(pods, CTL)
    await eventually('the first server is ready', async () => assert.deepEqual(await probes(), [204, 204, 200]))
    assert.equal(await statusAt('api', '/pins'), 401)
    assert.equal(await statusAt('gateway', '/ipfs/bafkqaaa'), 200)
    // The alert QuorateMemberDisconnected relies on this.
    await eventually('the leader is connected to all members', async () => {
      const pages = await Promise.all(pods.map(({ hostname }) => client.host.http(`http://${hostname}:8888/metrics`)))
      const { body = '' } = pages.find(({ body }) => body.includes('quorate_raft_role{role="leader"} 1')) ?? {}
      assert.deepEqual(body.match(/^quorate_peers.*/gm), ['quorate_peers 4', 'quorate_peers_connected 4'])
    })

    await loseMajorityAndRecover(pods)

    // A peer that has left stays out, and passes the liveness probe.
    await client.host.run(`${CTL} leave`)
    await eventually('the container says that it has left', async () => {
      assert.match((await client.host.http('http://127.0.0.1:9094/health/ready')).body, /has left the cluster/)
    })
    assert.equal((await client.host.http('http://127.0.0.1:9094/health')).status, 204)
    assert.doesNotMatch(await first.host.run(`${CTL} peers ls`), /quorate-client-0/)
    assert.equal(await client.host.daemon.stop(), 0)
  })

  it('is accepted by Kubernetes, and keeps its secret', { skip: etcd.skip || apiServer.skip }, async (t) => {
    const host = await (await Bed.of(t)).host('control', { lan: '10.0.0.1/24' })
    const token = secret()
    await host.run(`openssl genrsa -out key.pem 2048 && echo ${token},admin,1,system:masters > tokens.csv`)
    host.start(`${quote(etcd.command[0]!)} --data-dir=etcd --unsafe-no-fsync`)
    host.start(
      `${quote(apiServer.command[0]!)} --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=10.0.0.1 ` +
        '--cert-dir=certs --token-auth-file=tokens.csv --service-cluster-ip-range=10.96.0.0/24 --disable-admission-plugins=ServiceAccount ' +
        '--service-account-issuer=test --service-account-key-file=key.pem --service-account-signing-key-file=key.pem'
    )
    const server = 'https://127.0.0.1:6443'
    const authorized = ['--cacert', 'certs/apiserver.crt', '--connect-to', '10.0.0.1:6443:127.0.0.1:6443']
    const ask = (path: string, object?: object) =>
      host.http(`https://10.0.0.1:6443${path}`, [
        ...[...authorized, '--http1.1', '-H', `Authorization: Bearer ${token}`],
        ...(object === undefined ? [] : ['-H', 'Content-Type: application/json', '-d', JSON.stringify(object)])
      ])
    const create = async (path: string, object: object): Promise<void> => {
      const { status, body, headers } = await ask(path, object)
      assert.equal(status, 201, body)
      assert.equal(headers.warning, undefined)
    }
    await eventually('the API server is ready', async () => assert.equal((await ask('/readyz')).status, 200))
    // The server warns of each stateful set whose pods the strictest policy would refuse.
    const labels = { 'pod-security.kubernetes.io/warn': 'restricted' }
    await create('/api/v1/namespaces', { metadata: { name: 'store', labels } })

    for (const manifest of (await render()) as (Manifest & { apiVersion: string })[]) {
      const group = manifest.apiVersion === 'v1' ? '/api/v1' : `/apis/${manifest.apiVersion}`
      await create(
        `${group}/namespaces/store/${manifest.kind.toLowerCase().replace(/ss$/, 'sse')}s?dryRun=All&fieldValidation=Strict`,
        manifest
      )
    }

    const env = {
      HELM_KUBEAPISERVER: server,
      HELM_KUBETOKEN: token,
      HELM_KUBECAFILE: 'certs/apiserver.crt',
      HELM_KUBETLS_SERVER_NAME: '10.0.0.1'
    }
    // No controller runs the job of an upgrade here.
    const secretAfter = async (...values: string[]): Promise<unknown> => {
      const words = [...helm.command, 'upgrade', '--install', '--no-hooks', 'quorate', CHART, ...VALUES, ...values]
      await host.run(words.map(quote).join(' '), { env })
      return (JSON.parse((await ask('/api/v1/namespaces/store/secrets/quorate')).body) as Manifest).data
    }
    const installed = await secretAfter()
    assert.deepEqual(Object.keys(installed as object), ['api-credentials', 'cluster-secret'])
    assert.deepEqual(await secretAfter('--set=servers.replicas=5'), installed)
  })
})
