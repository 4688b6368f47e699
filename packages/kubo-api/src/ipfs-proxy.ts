/**
 * The IPFS proxy. It offers Kubo's RPC API, but commands such as `pin/add` and `add` act on the whole cluster. This
 * lets `ipfs --api` and `kubo-rpc-client` work with a cluster. Created by `service/src/agent/listeners/endpoints.ts`.
 *
 * If the IPFS node is Kubo, all other commands are forwarded to it. With the embedded node, the proxy implements the
 * most common commands itself.
 *
 * A request with a limited token (an owner's token, or one that is restricted to certain IPNS names) is never forwarded
 * to Kubo. It always gets the proxy's own implementation of the commands.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/
 */

import type { IncomingMessage } from 'node:http'
import { Deadline, errorMessage, type Logger } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import { type AccessRole, ApiError } from '@quorate/client/api'
import type { HttpApiSection, IpfsProxySection } from '@quorate/config'
import {
  answerBytes,
  answerLines,
  belowAdmin,
  closeInStages,
  type EndpointContext,
  type ErrorResponse,
  type Gated,
  HttpListener,
  headersOf,
  holdDuringStart,
  linkShare,
  markIfStale,
  pathOf,
  readBudget,
  refusalOr,
  requestSignal,
  errorResponse as restErrorResponse,
  type Sender,
  seesAllCids,
  senderOf
} from '@quorate/http'
import { ReadGuard } from '@quorate/ipfs/dag'
import type { AccessTokens, CurrentDenyList, Names, OwnNames } from '@quorate/ports'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { addCommands } from './add-command.ts'
import { blockCommands } from './block-commands.ts'
import { cidCommands } from './cid-commands.ts'
import type { BytesAnswer, CommandAnswer, CommandParts, Commands, Declared, JsonAnswer, RawCall } from './commands.ts'
import { contentCommands } from './content-commands.ts'
import { dagCommands } from './dag-commands.ts'
import { refuseArguments } from './denied-arguments.ts'
import { ExtractedHeaders } from './extracted-headers.ts'
import { filesCommands } from './files-commands.ts'
import { KuboForwarder } from './forward.ts'
import { keyCommands } from './key-commands.ts'
import { kuboCommands } from './kubo-commands.ts'
import { contentCommandsOver, isAboutContent, notForwarded } from './kubo-content.ts'
import { isLimited, limitedParts } from './limited-parts.ts'
import { linkCommands } from './link-commands.ts'
import { nameCommands } from './name-commands.ts'
import { networkCommands } from './network-commands.ts'
import { objectCommands } from './object-commands.ts'
import { pinCommands } from './pin-commands.ts'
import { pinListCommands } from './pin-lists.ts'
import { notForKubo, privateArgument } from './private-arguments.ts'
import { argumentsOf, readCall, timeoutOf } from './read-call.ts'
import { repoCommands } from './repo-commands.ts'
import { routingCommands } from './routing-commands.ts'
import { type ChooseCommand, sharedNames } from './shared-names.ts'
import { unknownOptions } from './unknown-options.ts'
import { versionCommand } from './version-command.ts'

const PREFIX = '/api/v0/'

export interface IpfsProxyComponents extends CommandParts, Gated {
  readonly tokens?: AccessTokens
  readonly denyList?: CurrentDenyList
  /** Resolves IPNS names and domains. If it is omitted, the proxy does not implement `name/resolve`. */
  readonly names?: Names
  /**
   * The IPNS names whose keys the cluster stores. If it is omitted, the `key` commands are forwarded to Kubo, or
   * refused if there is no Kubo.
   */
  readonly ownNames?: OwnNames
  readonly logger: Logger
  /** Returns the reason why the peer cannot answer requests about pins yet, or undefined if it is ready. */
  readonly notReady: () => string | undefined
  /** Whether the IPFS node is a Kubo daemon, to which the commands that do not concern the cluster are forwarded. */
  readonly hasKubo: boolean
  /** The `AuthSecret` with which to authenticate to Kubo. @default none */
  readonly kuboSecret?: string
}

/**
 * Returns the commands that the proxy answers itself. With Kubo, `choose` decides for each `key` or `name` request
 * whether the cluster or Kubo answers it.
 *
 * @param forwarder - undefined if nothing is forwarded to Kubo
 */
export function commandsOf(
  parts: IpfsProxyComponents,
  reportedVersion: string,
  forwarder: KuboForwarder | undefined
): { readonly commands: Commands; readonly choose: ChooseCommand | undefined } {
  const { names, ownNames } = parts
  const ofNames =
    names && ownNames ? { ...nameCommands(names, ownNames, parts.connector), ...keyCommands(ownNames) } : {}
  const ofNode =
    forwarder === undefined
      ? {
          ...contentCommands(parts),
          ...linkCommands(parts),
          ...filesCommands(parts),
          ...blockCommands(parts),
          ...dagCommands(parts),
          ...objectCommands(parts),
          ...cidCommands,
          ...networkCommands(parts),
          ...(names && routingCommands(names, parts.connector)),
          ...ofNames
        }
      : kuboCommands(parts, forwarder)
  const choose = forwarder && ownNames && sharedNames(ownNames, forwarder, ofNames)
  const version = reportedVersion || (parts.hasKubo ? '' : parts.peer.version)
  const commands = {
    ...ofNode,
    ...(version && versionCommand(version)),
    ...addCommands(parts, forwarder),
    ...pinCommands(parts),
    ...pinListCommands(parts),
    ...repoCommands(parts, parts.hasKubo)
  }
  return { commands, choose }
}

export function createIpfsProxy(parts: IpfsProxyComponents, config: IpfsProxySection): HttpListener {
  const secret = { secret: parts.kuboSecret ?? '', isFor: getsKuboSecret }
  const forwarder = parts.hasKubo ? new KuboForwarder(config.nodeMultiaddress, config.nodeHttps, secret) : undefined
  const extracted = forwarder === undefined ? undefined : new ExtractedHeaders(forwarder, config)
  const { commands, choose } = commandsOf(parts, config.reportedVersion, forwarder)
  const { commands: ruled } = commandsOf({ ...parts, hasKubo: false }, config.reportedVersion, undefined)
  const endpoint = {
    name: 'the IPFS proxy',
    section: 'api.ipfsproxy',
    tokens: parts.tokens,
    roleFor: ({ raw }: FastifyRequest) =>
      // A change of Kubo's own files needs the same role as its other `files` commands.
      forwarder && argumentsOf(raw).query.has('to-files')
        ? 'admin'
        : (findCommand(raw, commands)?.found.role ?? roleOf(commandOf(raw))),
    ruleFor: ({ raw }: FastifyRequest) => findCommand(raw, ruled)?.found,
    errorResponse,
    register(app: FastifyInstance, context: EndpointContext) {
      const overKubo = forwarder && contentCommandsOver(forwarder, ruled)
      const usual = { commands, forwarder, extracted, choose, overKubo }
      const refusing = { ...usual, commands: { ...commands, ...overKubo } }
      const partsFor = limitedParts(parts, context.stopping)
      const shownLists = pinListCommands({ ...parts, peer: belowAdmin(parts.peer) })
      const hiding = (all: Answering): Answering => ({ ...all, commands: { ...all.commands, ...shownLists } })
      const [forAdmins, forOthers] = [
        { usual, refusing },
        { usual: hiding(usual), refusing: hiding(refusing) }
      ]
      const answering = (sender: Sender | undefined): Answering => {
        if (isLimited(sender)) return commandsOf(partsFor(sender), config.reportedVersion, undefined)
        return (seesAllCids(sender) ? forAdmins : forOthers)[
          parts.denyList?.get().isEmpty === false ? 'refusing' : 'usual'
        ]
      }
      const needsPeer = (request: IncomingMessage): boolean =>
        isLimited(senderOf(request)) || findCommand(request, commands) !== undefined
      // A forwarded command that may return content must wait until the deny list is known. Other forwarded commands do
      // not wait for this peer to start.
      holdDuringStart(app, parts, (request) =>
        needsPeer(request) ? 'pinset' : isAboutContent(request) ? 'content' : undefined
      )
      register(app, context, answering, parts)
    }
  }
  return new HttpListener(endpoint, listenerSection(config), parts.logger)
}

/**
 * The roles for commands that are forwarded to Kubo. `READING` commands need the role `read`, `PINNING` commands need
 * `pin`, and all others need `admin`.
 */
const READING =
  /^(?:id|version|diag\/healthy|resolve|name\/resolve|cat|get|ls|refs|swarm\/peers|block\/(?:get|stat)|dag\/(?:export|get|resolve|stat)|pin\/ls(?:\/.*)?|repo\/(?:stat|version)|files\/(?:ls|read|stat))$/
const PINNING = /^(?:add|block\/put|dag\/(?:import|put)|pin\/(?:add|rm|update)(?:\/.*)?)$/

function commandOf(request: IncomingMessage): string {
  const path = pathOf(request)
  return path.startsWith(PREFIX) ? path.slice(PREFIX.length).replace(/\/$/, '') : ''
}

const roleOf = (command: string): AccessRole =>
  READING.test(command) ? 'read' : PINNING.test(command) ? 'pin' : 'admin'

/**
 * Whether Kubo's secret is added to a forwarded request. It is added only if the caller has an access token and the
 * command reads or pins. Other commands, such as `config/show`, could reveal the secret. `version` gets the secret for
 * every caller, because `ipfs` sends that command before each other command.
 */
function getsKuboSecret(request: IncomingMessage): boolean {
  const command = commandOf(request)
  // Accept only plain command names. A reverse proxy in front of Kubo could resolve a path such as `pin/ls/../..` to a
  // different command.
  const isContent = /^[a-z/]+$/.test(command) && roleOf(command) !== 'admin'
  return command === 'version' || (isContent && senderOf(request)?.tokenId !== undefined)
}

/**
 * Converts the proxy's configuration into that of an HTTP listener. As in IPFS Cluster, the proxy has no settings for
 * passwords or TLS certificates.
 */
const listenerSection = (config: IpfsProxySection): HttpApiSection => ({
  ...config,
  httpListenMultiaddress: config.listenMultiaddress,
  sslCertFile: undefined,
  sslKeyFile: undefined,
  libp2pListenMultiaddress: [],
  id: '',
  privateKey: '',
  basicAuthCredentials: undefined,
  basicAuthRoles: {},
  httpLogFile: config.logFile,
  auditLogFile: undefined,
  auditLogMegabytes: 0,
  headers: {},
  corsAllowedMethods: ['POST'],
  corsAllowedHeaders: [],
  // Kubo exposes the same headers.
  corsExposedHeaders: ['X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'],
  corsAllowCredentials: false,
  corsMaxAgeMs: 0
})

/** Builds an error response in Kubo's format. */
function errorResponse(error: unknown): ErrorResponse {
  const answer = restErrorResponse(error)
  // Send 500 instead of 404, because on a 404 Kubo's clients print "command not found" instead of the message.
  const status = (answer.status < 500 && answer.status !== 404) || answer.code === 'not-ready' ? answer.status : 500
  return { ...answer, status, body: JSON.stringify({ Message: errorMessage(error), Code: 0, Type: 'error' }) }
}

/** The handlers that apply to one sender's requests. If nothing is forwarded to Kubo, only `commands` is set. */
interface Answering {
  readonly commands: Commands
  readonly forwarder?: KuboForwarder | undefined
  readonly extracted?: ExtractedHeaders | undefined
  readonly choose: ChooseCommand | undefined
  /** The proxy's own content commands, which run instead of Kubo's for private content. */
  readonly overKubo?: Commands | undefined
}

function register(
  app: FastifyInstance,
  { stopping, report }: EndpointContext,
  answering: (sender: Sender | undefined) => Answering,
  parts: IpfsProxyComponents
): void {
  const checkOptions = unknownOptions(parts.logger)
  // Disable Fastify's body parsing. Each command reads the body itself, because it may be a large upload.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', (_request: unknown, _payload: unknown, done: (error: null) => void) => done(null))
  // Remove an empty `Content-Type` header. The Go client sends one, and Fastify would refuse the request.
  app.addHook('onRequest', (request, _reply, done) => {
    if (request.raw.headers['content-type'] === '') delete request.raw.headers['content-type']
    done()
  })
  app.all('/*', async (request, reply) => {
    stopping.throwIfAborted()
    const allowance = readBudget.open(reply.raw)
    const signal = AbortSignal.any([requestSignal(reply, stopping, parts), allowance.controller.signal])
    linkShare(reply.raw.req, signal)
    try {
      const { commands, forwarder, extracted, choose, overKubo } = answering(senderOf(request.raw))
      const found =
        findCommand(request.raw, commands) ??
        (choose && (await chosenCommand(request.raw, choose, signal))) ??
        (overKubo && (await privateCommand(parts, request.raw, overKubo, signal)))
      if (found !== undefined) {
        // As in Kubo, GET is refused, so that a link on a web page cannot run a command.
        if (request.method !== 'POST' && request.method !== 'PUT')
          throw new ApiError('method-not-allowed', `commands need the method POST, not ${request.method}`)
        if (found.found.file !== undefined) closeInStages(request.raw, reply.raw)
        const reason = parts.notReady()
        if (reason !== undefined) throw new ApiError('not-ready', reason)
        if (pathOf(request.raw).startsWith(`${PREFIX}pin/ls`)) markIfStale(reply, parts)
        if (extracted !== undefined) reply.headers(await extracted.read())
        allowance.root = request.url
        if (readBudget.isShort) await readBudget.enter(allowance, signal)
        const guard = new ReadGuard(parts.denyList)
        const call = { ...found, request: request.raw, signal, allowance, guard, owner: senderOf(request.raw)?.owner }
        reply.headers(checkOptions(commandOf(request.raw), found.found, call))
        await run(found.found, call, reply, parts)
      } else if (forwarder !== undefined) {
        using watching = new DisposableStack()
        if (parts.denyList !== undefined && isAboutContent(request.raw)) {
          if (!parts.denyList.get().isEmpty) throw notForwarded(request.raw)
          // Abort the response as soon as anything is denied, because the proxy cannot tell which blocks a forwarded
          // response contains.
          watching.defer(
            parts.denyList.watch(
              () => parts.denyList!.get().isEmpty || allowance.controller.abort(notForwarded(request.raw))
            )
          )
        }
        await refuseArguments(parts, commandOf(request.raw), { ...argumentsOf(request.raw), signal })
        reply.hijack()
        await forwarder.forward(request.raw, reply.raw, signal)
      } else {
        throw new ApiError('route-not-found', refusalOf(pathOf(request.raw), commands))
      }
    } catch (failure) {
      const error = refusalOr(failure, signal)
      if (!reply.sent) throw error
      report(request, error)
      if (reply.raw.headersSent || reply.raw.destroyed) reply.raw.destroy()
      else {
        const { status, headers, body } = errorResponse(error)
        reply.raw.writeHead(status, headers).end(body)
      }
    } finally {
      // Discard the rest of the request body. Otherwise the caller would block while sending it.
      request.raw.resume()
    }
    return reply
  })
}

/** Upper limit for `--timeout`. Timers cannot wait for more than 24 days. */
const LONGEST_TIMEOUT_MS = 20 * 86_400_000

async function run(declared: Declared, raw: RawCall, reply: FastifyReply, parts: IpfsProxyComponents): Promise<void> {
  const limitMs = Math.min(timeoutOf(raw.query), LONGEST_TIMEOUT_MS) || Number.POSITIVE_INFINITY
  // This is Go's message for a timeout, and programs match on its text.
  using deadline = new Deadline(limitMs, raw.signal, () => new ApiError('ipfs-timeout', 'context deadline exceeded'))
  const { signal } = deadline
  linkShare(reply.raw.req, signal)
  try {
    const call = await readCall(declared, { ...raw, signal })
    await refuseArguments(parts, commandOf(raw.request), call)
    await send(reply, await declared.run(call), signal)
  } catch (error) {
    throw signal.aborted ? signal.reason : error
  }
}

/** Hints that are added to the error for an unsupported Kubo command, by the prefix of the command name. */
const INSTEAD: Readonly<Record<string, string>> = {
  'files/chcid': 'Choose the CID version and hash when you create the folder, with files/mkdir',
  'files/chroot': 'Use files/rm and files/cp to replace what the tree contains',
  'name/': 'It supports name/publish and name/resolve. /routing/v1 of the gateway gets and puts records',
  'key/':
    'It supports key/gen, key/import, key/ls, key/rename, key/rm, key/sign and key/verify. "quorate-ctl name export" exports a key',
  config: 'Its configuration is in service.json',
  'pin/remote': 'The cluster is a pinning service itself, on port 9097',
  update: 'Upgrade Quorate instead of Kubo',
  'repo/ls': 'refs/local lists the blocks of this peer',
  'repo/verify': 'It verifies its blocks all the time; quorate-ctl status shows damage',
  shutdown: 'Stop quorate-service'
}

function refusalOf(path: string, commands: Commands): string {
  const name = path.slice(PREFIX.length)
  const [, instead] = Object.entries(INSTEAD).find(([start]) => name.startsWith(start)) ?? []
  const supported = `It supports ${Object.keys(commands).sort().join(', ')}`
  return `the embedded IPFS node does not support ${path}. ${instead ?? supported}`
}

/**
 * Finds the command for a request path such as `/api/v0/pin/add` or `/api/v0/pin/add/<argument>`. Returns undefined if
 * it is not among `commands`.
 */
function findCommand(request: IncomingMessage, commands: Commands) {
  const name = commandOf(request)
  if (name === '') return undefined
  const { args, query } = argumentsOf(request)
  if (Object.hasOwn(commands, name)) return { found: commands[name]!, args, query }
  const cut = name.lastIndexOf('/')
  const shorter = name.slice(0, cut)
  const found = cut > 0 && Object.hasOwn(commands, shorter) ? commands[shorter] : undefined
  if (found?.args === undefined) return undefined
  return { found, args: [unescapeName(name.slice(cut + 1)), ...args], query }
}

/**
 * Returns the proxy's own command for a request that names private content, and undefined for any other request.
 *
 * @throws {ApiError} `forbidden` if only Kubo has that command
 */
async function privateCommand(
  { pins }: IpfsProxyComponents,
  request: IncomingMessage,
  own: Commands,
  signal: AbortSignal
) {
  const cid = await privateArgument(pins, request, signal)
  const found = cid === undefined ? undefined : findCommand(request, own)
  if (cid !== undefined && found === undefined) throw notForKubo(cid)
  return found
}

async function chosenCommand(request: IncomingMessage, choose: ChooseCommand, signal: AbortSignal) {
  if (request.method !== 'POST') return undefined
  const { args, query } = argumentsOf(request)
  const found = await choose(commandOf(request), { args, query, request, signal })
  return found && { found, args, query }
}

const isBytes = (answer: CommandAnswer): answer is BytesAnswer => 'bytes' in answer
const isJson = (answer: CommandAnswer): answer is JsonAnswer => 'json' in answer
const isList = (answer: CommandAnswer): answer is AsyncIterable<object | string> => Symbol.asyncIterator in answer

async function send(reply: FastifyReply, answer: CommandAnswer, signal: AbortSignal): Promise<void> {
  if (isBytes(answer)) {
    const start = (): void => {
      reply.hijack()
      const length = answer.length === undefined ? {} : { 'X-Content-Length': String(answer.length) }
      const headers = { ...headersOf(reply), ...length, 'Content-Type': 'text/plain', 'X-Stream-Output': '1' }
      reply.raw.writeHead(200, headers)
    }
    await answerBytes(reply.raw, start, answer.bytes, signal)
  } else if (isList(answer) || isJson(answer)) {
    const headers = { ...headersOf(reply), ...(isJson(answer) ? {} : { 'X-Chunked-Output': '1' }) }
    reply.hijack()
    const failed = await answerLines(reply.raw, headers, isJson(answer) ? answer.json : linesOf(answer), signal)
    if (failed !== undefined) throw failed.error
  } else {
    await reply.header('Content-Type', 'application/json').send(Buffer.from(`${JSON.stringify(answer)}\n`))
  }
}

async function* linesOf(items: AsyncIterable<object | string>): AsyncGenerator<string> {
  for await (const item of items) yield `${JSON.stringify(item)}\n`
}
