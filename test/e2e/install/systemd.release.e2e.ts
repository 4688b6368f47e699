/** Installs the Debian package under a real systemd with the README's lines, in a bed without a route out. */

import assert from 'node:assert/strict'
import { chmod, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type Bed, CHECKOUT, createBed, quote, runOutside, skip } from '../../containers/bed.ts'
import { until } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'

describe('the Debian package under systemd', { skip }, () => {
  let folder: string
  let bed: Bed
  /** Types a line in the home folder of an ordinary user, which others cannot enter. */
  const type = (line: string): Promise<string> =>
    bed.run(`cd /home/user && runuser -u user -- env HOME=/home/user bash -ec ${quote(line)} 2>&1`)
  const set = (pair: string): Promise<string> => type(`sudo -u quorate quorate-service config set ${pair}`)
  const restart = (): Promise<string> => type('sudo systemctl restart quorate@quorate')
  const property = async (name: string): Promise<string> =>
    (await type(`systemctl show -P ${name} quorate@quorate`)).trim()
  const logged = (pattern: RegExp, options = ''): Promise<string> =>
    until(`the journal has ${pattern}`, async () => {
      const log = await type(`sudo journalctl -u quorate@quorate ${options}`)
      return pattern.test(log) && log
    })

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-systemd-'))
    await chmod(folder, 0o755)
    await runOutside(`npm --prefix ${quote(CHECKOUT)} run release -- ${quote(folder)}`)
    bed = await createBed('systemd', [folder])
    await bed.run(`useradd --create-home user && chmod 700 /home/user && echo 'user ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/user
      echo "127.0.0.1 localhost $(hostname)" > /etc/hosts`)
    await type(`mkdir -p packages/quorate/release/version && cp ${folder}/*.deb packages/quorate/release/version`)
  })
  after(async () => {
    await bed?.stop()
    await rm(folder, { recursive: true, force: true })
  })

  it('starts with the lines of the README, and stores a file', async () => {
    const readme = new Section('README.md')
    await type(readme.take('sudo apt install'))
    await type(readme.take('sudo systemctl enable'))
    await assert.rejects(type('quorate-ctl id'), /usermod -aG quorate-admin/)
    await type(readme.take('sudo usermod'))
    assert.equal(await property('ActiveState'), 'active')
    assert.equal(await type('echo text > file && quorate-ctl cat "$(quorate-ctl add --quieter file)"'), 'text\n')
    assert.equal(await property('OOMPolicy'), 'continue')
    assert.match(await type('systemd-analyze security quorate@quorate | tail -1'), / OK /)
  })

  it('exports the pins into the home folder as the manual says', async () => {
    await type(`sudo -u quorate ${new Section('docs/operate/backup.md').take('quorate-service state export')}`)
    assert.match(await type('cat pins.json'), /"cid"/)
    await assert.rejects(type('sudo -u quorate quorate-service state export -f other.json'), /let your own shell write/)
  })

  it('names a certificate that it cannot read, and serves the gateway on port 443 once it can', async () => {
    await type(
      'sudo openssl req -x509 -newkey ed25519 -nodes -subj /CN=bed -addext subjectAltName=IP:127.0.0.1 -keyout /etc/key.pem -out /etc/cert.pem'
    )
    await set(
      'api.gateway.http_listen_multiaddress=/ip4/127.0.0.1/tcp/443 api.gateway.ssl_cert_file=/etc/cert.pem api.gateway.ssl_key_file=/etc/key.pem'
    )
    await restart()
    assert.doesNotMatch(await logged(/key\.pem.*may read the files/, '-p warning'), /READY|stop Kubo/)
    assert.match(await type('quorate-ctl doctor || true'), /does not serve api\.gateway/)
    await type('sudo chown quorate /etc/key.pem')
    await restart()
    assert.equal(
      await type('curl -sf --cacert /etc/cert.pem "https://127.0.0.1/ipfs/$(quorate-ctl add --quieter file)"'),
      'text\n'
    )
  })

  it('goes on with scheduled backups in /tmp after a backup by root', async () => {
    await type('sudo -u quorate mkdir /tmp/backups && sudo quorate-ctl backup create /tmp/backups')
    assert.equal(await type('sudo find /tmp/backups ! -user quorate'), '')
    await set('backup.target=/tmp/backups backup.interval=1m')
    await restart()
    await until(
      'there is a second backup',
      async () => /^2$/m.test(await type('sudo quorate-ctl --enc json backup ls /tmp/backups | grep -c \'"id"\'')),
      180_000,
      2000
    )
  })

  it('runs the nightly sync of the manual, with its timer and a token', async () => {
    const guide = await readFile(join(CHECKOUT, 'docs/start/sync.md'), 'utf8')
    for (const [, path, text] of guide.matchAll(/^Create `(\S+)`:\n\n```ini\n(.*?)```/gms))
      await bed.run(`printf %s ${quote(text!)} > ${path}`)
    const { token } = JSON.parse(
      await type('quorate-ctl --enc json token create --role pin --name nightly 2> /dev/null')
    )
    await bed.run(`printf 'QUORATE_HOST=http://127.0.0.1:9094\\nQUORATE_TOKEN=${token}\\n' > /etc/quorate-sync.env`)
    await type('sudo systemctl enable --now quorate-sync.timer')
    assert.match(await type('systemctl list-timers'), /03:00:00 .* quorate-sync\.service/)
    const night = (text: string) =>
      bed.run(`mkdir -p /srv/data && echo ${text} > /srv/data/report && systemctl start quorate-sync`)
    await night('good')
    const at = new Date().toJSON()
    await night('bad')
    assert.match(await type(`quorate-ctl get --at ${at} /data/report && cat report`), /^good$/m)
    await type('quorate-ctl files public on --with-removed')
    await assert.rejects(bed.run('touch /srv/data/.env && systemctl start quorate-sync'), /exited with error code/)
    await until('the journal has the refusal', async () =>
      /\.env.*--allow-secrets/s.test(await type('sudo journalctl -u quorate-sync'))
    )
    assert.equal(await type('sudo systemctl reset-failed quorate-sync && quorate-ctl files ls /data'), 'report\n')
    await type('sudo systemctl disable --now quorate-sync.timer')
    await bed.run('rm /etc/quorate-sync.env /etc/systemd/system/quorate-sync.* /var/lib/systemd/timers/*quorate-sync*')
  })

  it('reloads with closed APIs, and refuses to reload an invalid file', async () => {
    await set('api.restapi.basic_auth_credentials.admin=a-long-password')
    await restart()
    const pid = await property('MainPID')
    await set('ipfs_connector.embedded.send_bandwidth=1MB')
    await type('sudo systemctl reload quorate@quorate')
    await logged(/read the configuration again.*send_bandwidth/)
    // The peer has taken the marker of the reload, and has therefore written no flight record.
    await type('test -d /run/quorate-quorate -a ! -e /run/quorate-quorate/reloading')
    await type('sudo test ! -e /var/lib/quorate/.quorate/raft/flight-records')
    const edit = (from: string, to: string) =>
      type(`sudo sed -i 's/"${from}"/"${to}"/' /var/lib/quorate/.quorate/service.json`)
    await edit('1MB', 'much')
    await assert.rejects(type('sudo systemctl reload quorate@quorate'))
    await edit('much', '1MB')
    assert.equal(await property('MainPID'), pid)
  })

  it('restarts the peer at an upgrade, and leaves only the data at a purge', async () => {
    const pid = await property('MainPID')
    await type('sudo dpkg --install packages/quorate/release/*/*_$(dpkg --print-architecture).deb')
    assert.ok(![pid, '0'].includes(await property('MainPID')))
    await type('sudo apt purge --yes quorate')
    assert.equal(await property('MainPID'), '0')
    assert.equal(await type("sudo find /etc /usr /var/lib -xdev -name '*quorate*' -prune"), '/var/lib/quorate\n')
  })
})
