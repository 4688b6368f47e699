import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiError, PartSizer, RequestTimeoutError, retryPauseMs, TransportError } from '../src/index.ts'

const [MIB, CHUNK] = [2 ** 20, 2 ** 18]
const ofProxy = (status: number) => new ApiError('internal', 'failed', { status, isOfProxy: true })
const cut = new TransportError('broken-off', 'cut')

/** Sends whole chunks. `msOf` gives the duration of a request, from its size and the bytes that have arrived. */
function upload(totalBytes: number, timeoutMs: number, msOf: (bytes: number, done: number) => number, error = cut) {
  const sizer = new PartSizer({ first: 64 * MIB, most: 64 * MIB })
  const result = { requests: 0, failed: 0, ms: 0 }
  for (let [done, failures] = [0, 0]; done < totalBytes; result.requests++) {
    const bytes = Math.min(totalBytes - done, Math.max(CHUNK, sizer.limit - (sizer.limit % CHUNK)))
    const ms = msOf(bytes, done)
    result.ms += Math.min(ms, timeoutMs)
    if (ms <= timeoutMs) {
      sizer.succeeded(bytes, ms)
      done += bytes
      failures = 0
    } else {
      result.failed++
      assert.ok(sizer.failed(error, bytes, timeoutMs) || retryPauseMs(error, failures++), 'gave up')
    }
  }
  return result
}

it('uses the largest parts on a fast link', () => {
  assert.equal(upload(640 * MIB, 60_000, (bytes) => 50 + bytes / 50_000).requests, 10)
})

it('loses little time with any rate and timeout that let a chunk pass', () => {
  for (const timeoutMs of [1000, 5000, 60_000, 100_000])
    for (const chunksInTime of [1.2, 3, 10, 100]) {
      const bytesPerMs = (chunksInTime * CHUNK) / timeoutMs
      const totalBytes = Math.round(200 * chunksInTime) * CHUNK
      const { ms } = upload(totalBytes, timeoutMs, (bytes) => 20 + bytes / bytesPerMs)
      assert.ok(ms < (1.3 * totalBytes) / bytesPerMs, `${timeoutMs} ms, ${chunksInTime} chunks: ${ms} ms`)
    }
})

it('follows a link that slows down, without a failure', () => {
  const msOf = (bytes: number, done: number) => bytes / (done < 64 * MIB ? 8000 : done < 140 * MIB ? 2000 : 500)
  assert.equal(upload(300 * MIB, 60_000, msOf).failed, 0)
})

it('keeps large parts for a peer that takes long for any request', () => {
  assert.ok(upload(640 * MIB, 60_000, () => 30_000).requests < 32)
})

it('returns to the largest parts after an outage', () => {
  const sizer = new PartSizer({ first: 64 * MIB, most: 64 * MIB })
  for (const ms of [600, 5, 5, 5, 5, 5]) sizer.failed(ofProxy(502), MIB, ms)
  assert.equal(sizer.limit, 64 * 1024)
  for (let count = 0; count < 9; count++) sizer.succeeded(sizer.limit, 20 + sizer.limit / 100_000)
  assert.equal(sizer.limit, 64 * MIB)
})

it('repeats a smaller part after each failure that its size may have caused', () => {
  const lowers = (error: unknown) => new PartSizer({ most: MIB }).failed(error, 900_000, 10)
  for (const error of [cut, ...[408, 499, 502, 504, 520, 522, 524].map(ofProxy)])
    assert.deepEqual([lowers(error), retryPauseMs(error, 0), retryPauseMs(error, 7)], [true, 500, undefined])
  for (const error of [ofProxy(503), new TransportError('unreachable', 'refused', {}, true)])
    assert.deepEqual([lowers(error), retryPauseMs(error, 6)], [false, 32_000])
  for (const error of [
    ofProxy(403),
    new ApiError('ipfs-timeout', 'slow'),
    new RequestTimeoutError('late'),
    new Error()
  ])
    assert.deepEqual([lowers(error), retryPauseMs(error, 0)], [false, undefined])
  const refusal = new ApiError('too-large', 'refused')
  assert.deepEqual([lowers(refusal), retryPauseMs(refusal, 0)], [true, undefined])
})
