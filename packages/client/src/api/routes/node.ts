/** The routes for the identity and health of the peer that receives the request. */

import { readyCodec } from '../health-codec.ts'
import type { Codec, JsonValue } from '../json.ts'
import { peerInfoCodec, versionCodec } from '../peer-codec.ts'
import { nothing, objectOf, route } from './declare.ts'

const anyJson: Codec<JsonValue> = { encode: (value) => value, decode: (value) => value as JsonValue }

export const nodeRoutes = {
  id: route('GET', '/id', {
    role: 'read',
    answer: objectOf(peerInfoCodec),
    meaning:
      'Returns the ID and addresses of this peer, details of its IPFS node, and the IDs of the members that are up.'
  }),
  version: route('GET', '/version', {
    role: 'read',
    ownerRole: 'read',
    answer: objectOf(versionCodec),
    meaning: 'Returns the software version of this peer.'
  }),
  health: route('GET', '/health', {
    role: 'none',
    answer: nothing,
    meaning: 'A liveness check, which succeeds as long as the peer is running.'
  }),
  healthReady: route('GET', '/health/ready', {
    role: 'none',
    answer: objectOf(readyCodec),
    meaning:
      'A readiness check, which succeeds if the peer can read and write pins. Otherwise it fails with status 503 and the error `not-ready`, whose message says what the peer is waiting for.'
  }),
  openapi: route('GET', '/openapi.json', {
    role: 'none',
    answer: objectOf(anyJson),
    meaning: 'Returns a description of this API as an OpenAPI 3.1 document.'
  })
}
