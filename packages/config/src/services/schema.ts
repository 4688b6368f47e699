/**
 * Schemas that validate the services and checks received from other nodes. So that different releases can work
 * together, unknown keys are dropped, and keys that earlier releases do not send are optional.
 */

import * as z from 'zod'
import { checkStatuses, MAX_PUBLISHED_TEXT } from './types.ts'

const text = z.string().max(MAX_PUBLISHED_TEXT)
const uint16 = z.int().min(0).max(65_535)

export const metaSchema = z.record(z.string(), text)

export const serviceSchema = z.object({
  id: text,
  name: text,
  tags: z.array(z.string()),
  meta: metaSchema,
  address: text,
  port: uint16,
  weights: z.object({ passing: uint16, warning: uint16 }).optional(),
  taggedAddresses: z.record(z.string(), z.object({ address: text, port: uint16 })).optional(),
  enableTagOverride: z.boolean().optional()
})

export const checkSchema = z.object({
  id: text,
  name: text,
  status: z.enum(checkStatuses),
  notes: text,
  output: text,
  serviceId: text
})
