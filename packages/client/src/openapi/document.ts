/**
 * Describes the HTTP API as an OpenAPI 3.1 document, for clients in other languages. The document is generated from the
 * table of routes, so it cannot become outdated. Peers serve it at `/openapi.json`.
 *
 * @see https://spec.openapis.org/oas/v3.1.0
 */

import { blockFramesType } from '../api/block-frames.ts'
import { extended } from '../api/extended-parameters.ts'
import type { JsonValue } from '../api/json.ts'
import { ndjsonType } from '../api/ndjson.ts'
import type { Answer } from '../api/route.ts'
import { type RouteNotes, typesOf } from '../api/routes/declare.ts'
import { type Routes, routes } from '../api/routes.ts'

/** The description of each route, and the names of its query parameters. */
export const routeNotes = Object.fromEntries(
  Object.entries(routes).map(([name, { meaning, parameters }]) => [name, { meaning, parameters }])
) as Readonly<Record<keyof Routes, RouteNotes>>

type Json = { readonly [key: string]: unknown }

const ofType = (type: string, ...names: string[]) => Object.fromEntries(names.map((name) => [name, type]))

/**
 * The types of the non-string parameters in hand-written query codecs. Queries that are declared with `queryOf` carry
 * their own types.
 */
const parameterTypes: Readonly<Record<string, string>> = {
  ...ofType('integer', 'replication', 'replication-min', 'replication-max', 'shard-size', 'limit', 'max-keys'),
  ...Object.fromEntries(extended.map(([name, , absent]) => [name, typeof absent === 'number' ? 'integer' : 'boolean'])),
  // The mode is written in octal.
  'file-mode': 'string',
  ...ofType('boolean', 'collect-unknown', 'local', 'protected'),
  ...ofType('boolean', 'raw-leaves', 'wrap-with-directory', 'progress', 'stream-channels', 'no-pin', 'shard')
}

/** Replaces Markdown links with their text, because the links point to pages of the manual. */
const plainText = (text: string): string => text.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')

function responseOf(answer: Answer): Json {
  if (answer.kind === 'none') return { '204': { description: 'Done' } }
  if (answer.kind === 'bytes')
    return { '200': { description: 'The content', content: { 'application/octet-stream': {} } } }
  const schema = answer.codec.schema ?? {}
  const [type, description] = {
    object: ['application/json', 'One object'],
    stream: ['application/json', 'One object in each line'],
    add: ['application/json', 'One object in each line, or an array with `stream-channels=false`'],
    events: ['text/event-stream', 'Server-sent events. The schema is that of their data']
  }[answer.kind] as [string, string]
  return { '200': { description, content: { [type]: { schema } } } }
}

const bodies = {
  none: undefined,
  json: 'application/json',
  multipart: 'multipart/form-data',
  ndjson: ndjsonType,
  frames: blockFramesType
} as const

const INTERNAL = 'Internal: only for quorate-ctl and the web page. A later release may change or remove it.'

function operationOf(name: keyof Routes): Json {
  const { path, query, body, bodyCodec, answer, role, ownerRole, isInternal, meaning, parameters } = routes[name]
  const typeOf = (parameter: string): string => typesOf(query)[parameter] ?? parameterTypes[parameter] ?? 'string'
  const inPath = [...path.matchAll(/:(\w+)|\*/g)].map(([, parameter = 'path']) => ({
    name: parameter,
    in: 'path',
    required: true,
    schema: { type: 'string' }
  }))
  const inQuery = parameters.map((parameter) =>
    parameter === 'meta-<key>'
      ? { name: 'meta', in: 'query', description: 'Each parameter is `meta-<key>=<value>`', schema: { type: 'string' } }
      : { name: parameter, in: 'query', schema: { type: typeOf(parameter) } }
  )
  const type = bodies[body]
  const forOwners =
    ownerRole === undefined
      ? 'Refuses the token of an owner.'
      : `The token of an owner needs the role \`${ownerRole}\`, and reaches only what the owner has.`
  const access = role === 'none' ? 'Needs no credentials.' : `Needs the role \`${role}\`. ${forOwners}`
  return {
    operationId: name,
    summary: plainText(meaning),
    description: isInternal ? `${INTERNAL} ${access}` : access,
    ...(isInternal && { 'x-internal': true }),
    ...(role === 'none' && { security: [] }),
    ...(inPath.length + inQuery.length > 0 && { parameters: [...inPath, ...inQuery] }),
    ...(type !== undefined && { requestBody: { required: true, content: { [type]: { schema: bodyCodec?.schema } } } }),
    responses: { ...responseOf(answer), default: { $ref: '#/components/responses/Error' } }
  }
}

export function openApiDocument(version: string): JsonValue {
  const paths: Record<string, Record<string, Json>> = {}
  for (const name of Object.keys(routes) as (keyof Routes)[]) {
    const { method, path } = routes[name]
    // OpenAPI cannot describe a path parameter that contains slashes. Clients must not escape the slashes in `{path}`.
    const template = path.replaceAll(/:(\w+)/g, '{$1}').replace('*', '{path}')
    paths[template] = { ...paths[template], [method.toLowerCase()]: operationOf(name) }
  }
  const error = { type: 'object', properties: { code: { type: 'integer' }, message: { type: 'string' } } }
  return {
    openapi: '3.1.0',
    info: { title: 'Quorate', version, license: { name: 'Apache-2.0 OR MIT', identifier: 'Apache-2.0 OR MIT' } },
    security: [{}, { password: [] }, { token: [] }],
    paths,
    components: {
      securitySchemes: { password: { type: 'http', scheme: 'basic' }, token: { type: 'http', scheme: 'bearer' } },
      responses: {
        Error: {
          description: 'The header `X-Quorate-Error` has the code of the error',
          content: { 'application/json': { schema: error } }
        }
      }
    }
  } as JsonValue
}
