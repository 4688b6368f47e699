/** The dialogs that create, publish and remove an IPNS name, and that import or export its key. */

import { type ClusterName, maxKeyFileBytes } from '@quorate/client'
import { client } from './api.ts'
import { Dialog, saveFile, showNotice, textOf } from './dialog.tsx'
import { Field } from './parts.tsx'

const LabelField = () => (
  <Field label="Label" name="label" required autocapitalize="none" spellcheck={false} placeholder="blog" />
)

export function CreateName() {
  const create = async (values: FormData): Promise<void> => {
    showNotice(`${(await client.names.create(textOf(values, 'label'))).label} created`)
  }
  return (
    <Dialog title="Create a name" action="Create" onSubmit={create}>
      <LabelField />
      <p class="quiet">The servers make a key and keep it. The label is known only in this cluster.</p>
    </Dialog>
  )
}

export function ImportKey() {
  const importKey = async (values: FormData): Promise<void> => {
    const file = values.get('key') as File
    if (file.size > maxKeyFileBytes) throw new Error(`${file.name} is no key: it has over ${maxKeyFileBytes} bytes`)
    const name = await client.names.import(textOf(values, 'label'), new Uint8Array(await file.arrayBuffer()))
    showNotice(`${name.label} imported`)
  }
  return (
    <Dialog title="Import a key" action="Import" onSubmit={importKey}>
      <LabelField />
      <Field label="Key file" hint="exported from Quorate or Kubo" name="key" type="file" required />
    </Dialog>
  )
}

export function PublishName(name: ClusterName) {
  const publish = async (values: FormData): Promise<void> => {
    const { warning } = await client.names.publish(name.label, textOf(values, 'value'))
    showNotice(`${name.label} published${warning === undefined ? '' : `. ${warning}`}`)
  }
  return (
    <Dialog title={`Publish ${name.label}`} action="Publish" onSubmit={publish}>
      <Field label="CID or path" name="value" required spellcheck={false} placeholder="bafy… or /ipfs/…" />
      <p class="quiet">This does not pin the content.</p>
    </Dialog>
  )
}

export function ExportKey(name: ClusterName) {
  const download = async (): Promise<void> => {
    saveFile(`${name.label}.key`, (await client.names.export(name.label)).slice())
  }
  return (
    <Dialog title={`Export the key of ${name.label}?`} action="Download" onSubmit={download}>
      <p>The file is not encrypted. Anybody who has it can publish under this name, and a key cannot be revoked.</p>
    </Dialog>
  )
}

export function RemoveName(name: ClusterName) {
  const remove = async (values: FormData): Promise<void> => {
    if (textOf(values, 'label') !== name.label) throw new Error(`To remove this name, type ${name.label}`)
    await client.names.remove(name.label)
    showNotice(`${name.label} removed`)
  }
  return (
    <Dialog title={`Remove ${name.label}?`} action="Remove" isDangerous onSubmit={remove}>
      <p>
        This deletes the key, and cannot be undone. Without an exported key, the address is lost. No pin is removed.
      </p>
      <Field label="Type the label to confirm" name="label" required autocapitalize="none" spellcheck={false} />
    </Dialog>
  )
}
