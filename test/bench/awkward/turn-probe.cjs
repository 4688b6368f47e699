// Preloaded into a daemon. It prints the processor time of each long turn of the main thread's event loop.
if (require('node:worker_threads').isMainThread) {
  let lastMs = 0
  setInterval(() => {
    const { user, system } = process.threadCpuUsage()
    const nowMs = (user + system) / 1000
    if (nowMs - lastMs >= 5) process.stderr.write(`long-turn ${Math.round(nowMs - lastMs)}\n`)
    lastMs = nowMs
  }, 1).unref()
}
