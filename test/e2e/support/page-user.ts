/** Operates the web page with a pointer, or with the keyboard alone. */

import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'

const MAX_TABS = 120

export class PageUser {
  readonly page: Page
  readonly #hasPointer: boolean

  constructor(page: Page, hasPointer: boolean) {
    this.page = page
    this.#hasPointer = hasPointer
  }

  /** Presses Tab or Shift+Tab until the element has the focus. */
  async #reach(target: Locator): Promise<void> {
    await target.waitFor()
    for (let presses = 0; presses < MAX_TABS; presses++) {
      const position = await target.evaluate((it) => it.ownerDocument.activeElement!.compareDocumentPosition(it))
      if (position === 0) return
      await this.page.keyboard.press(position & 2 ? 'Shift+Tab' : 'Tab')
    }
    assert.fail(`the keyboard does not reach ${String(target)}`)
  }

  async use(target: Locator, key = 'Enter'): Promise<void> {
    if (this.#hasPointer) return await target.click()
    await this.#reach(target)
    await this.page.keyboard.press(key)
  }

  button(name: string, within: Page | Locator = this.page): Promise<void> {
    return this.use(within.getByRole('button', { name, exact: true }))
  }

  link(name: string): Promise<void> {
    return this.use(this.page.getByRole('link', { name, exact: true }).first())
  }

  tick(name: string | RegExp): Promise<void> {
    return this.use(this.page.getByRole('checkbox', { name, exact: true }), 'Space')
  }

  async type(label: string, text: string): Promise<void> {
    await this.use(this.page.getByLabel(label), 'End')
    for (const key of ['Control+A', 'Delete']) await this.page.keyboard.press(key)
    await this.page.keyboard.insertText(text)
  }

  async choose(name: string, label: string): Promise<void> {
    const list = this.page.getByRole('combobox', { name })
    if (this.#hasPointer) return void (await list.selectOption({ label }))
    await this.use(list, 'Home')
    const at = (await list.getByRole('option').allTextContents()).indexOf(label)
    for (let step = 0; step < at; step++) await this.page.keyboard.press('ArrowDown')
  }

  async upload(button: string, path: string): Promise<void> {
    const [chooser] = await Promise.all([this.page.waitForEvent('filechooser'), this.button(button)])
    await chooser.setFiles(path)
  }

  /** Presses buttons of the open dialog, and waits until it has closed. */
  async submit(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.button(name, this.page.getByRole('dialog'))
    await this.page.locator('dialog').waitFor({ state: 'detached' })
  }

  /** Chooses an action in the menu of a file or folder. */
  async act(name: string, action: string): Promise<void> {
    await this.button(`Actions for ${name}`)
    await this.button(action, this.page.getByRole('dialog'))
    await this.page.locator('.menu:not(.folders)').waitFor({ state: 'detached' })
  }
}
