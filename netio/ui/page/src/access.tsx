// Users, roles and their permissions.
import { useState } from 'preact/hooks';
import { call, user as me } from './api';
import { type Bytes, encode, fromBase64, prefixEnd, operands, readable } from './bytes';
import { outage, withMajority } from './health';
import { Card, Command, Table, Trouble, useAsked } from './parts';

interface Permission { kind: 'read' | 'write' | 'readwrite'; key: Bytes; end: Bytes }
interface Role { name: string; permissions: Permission[] }
interface User { name: string; roles: string[] }

async function look(stop: AbortSignal) {
  const status = await call<{ enabled?: boolean }>('auth/status', {}, stop).catch(() => ({ enabled: true }));
  // Only root sees all users and roles. Others see themselves.
  const names = await call<{ users?: string[] }>('auth/user/list', {}, stop).then((a) => a.users ?? [], (e) => { if (me.value) return [me.value]; throw e; });
  const users: User[] = [];
  for (const name of names.slice(0, 500)) {
    users.push({ name, roles: (await call<{ roles?: string[] }>('auth/user/get', { name }, stop)).roles ?? [] });
  }
  const all = await call<{ roles?: string[] }>('auth/role/list', {}, stop).then((a) => a.roles ?? [], () => [...new Set(users.flatMap((u) => u.roles))]);
  const roles: Role[] = [];
  for (const name of all.slice(0, 500)) {
    const { perm = [] } = await call<{ perm?: { permType?: string; key?: string; range_end?: string }[] }>('auth/role/get', { role: name }, stop);
    roles.push({ name, permissions: perm.map((p) => ({
      kind: p.permType === 'WRITE' ? 'write' : p.permType === 'READWRITE' ? 'readwrite' : 'read', key: fromBase64(p.key), end: fromBase64(p.range_end) })) });
  }
  return { enabled: status.enabled ?? false, users, roles };
}

function keysOf(p: Permission): string {
  if (p.end === '') return readable(p.key);
  if (p.end === '\0') return p.key === '' || p.key === '\0' ? 'all keys' : `[${readable(p.key)}, <open ended>)`;
  return p.end === prefixEnd(p.key) ? `${readable(p.key)}…` : `[${readable(p.key)}, ${readable(p.end)})`;
}

const covers = (p: Permission, key: Bytes) => (p.end === '' ? p.key === key : p.key <= key && (p.end === '\0' || key < p.end));

/** Listing users needs a quorum. The last result is shown until there is one again. */
let lastSeen: Awaited<ReturnType<typeof look>> | null = null;

export function Access() {
  const { data, error } = useAsked(async (stop) => {
    lastSeen = await withMajority(look, stop) ?? lastSeen;
    return lastSeen;
  }, [null, !outage.value]);
  return (
    <>
      <h1>Users and roles</h1>
      <Trouble error={error} />
      {outage.value ? <p class="note">Reading users and roles requires quorum.
        {data && ' Showing the last known state.'}</p>
        : !data && !error && <p class="dim">Loading…</p>}
      {data && <>
        {!data.enabled && <p class="note warn">Authentication is disabled. Every client has full access.</p>}
        <div class="columns">
          <Card title="Users">
            <Table label="Users" rows={data.users} id={(u) => u.name} columns={[
              { head: 'User', by: (u) => u.name, cell: (u) => <strong>{u.name}</strong> },
              { head: 'Roles', cell: (u) => u.roles.length ? u.roles.map((r) => <span key={r} class="badge">{r}</span>) : <span class="dim">none</span> },
            ]} />
            <Command line="detcdctl user list" />
          </Card>
          <Card title="Roles">
            <Table label="Roles" rows={data.roles} id={(r) => r.name} columns={[
              { head: 'Role', by: (r) => r.name, cell: (r) => <strong>{r.name}</strong> },
              { head: 'Permissions', cell: (r) => r.name === 'root' ? 'full access' : r.permissions.length === 0 ? <span class="dim">none</span>
                : <ul class="plain">{r.permissions.map((p, i) => <li key={i}>{p.kind === 'readwrite' ? 'read and write' : p.kind} <code class="key">{keysOf(p)}</code></li>)}</ul> },
            ]} />
            <Command line="detcdctl role list" />
          </Card>
        </div>
        {data.users.length > 0 && <Can users={data.users} roles={data.roles} />}
      </>}
    </>
  );
}

/** The equivalent of `role can`. */
function Can({ users, roles }: { users: User[]; roles: Role[] }) {
  const [name, setName] = useState(users[0].name);
  const [kind, setKind] = useState<'read' | 'write'>('read');
  const [text, setText] = useState('');
  const key = encode(text);
  const may = (r: Role) => r.name === 'root' || r.permissions.some((p) => (p.kind === kind || p.kind === 'readwrite') && covers(p, key));
  const own = users.find((u) => u.name === name)?.roles ?? [];
  const by = roles.filter((r) => own.includes(r.name) && may(r)).map((r) => r.name);
  const others = roles.filter((r) => !own.includes(r.name) && r.name !== 'root' && may(r)).map((r) => r.name);
  return (
    <Card title="Check permissions" wide>
      <div class="row wrap">
        <span>Can</span>
        <select aria-label="User" value={name} onChange={(e) => setName(e.currentTarget.value)}>{users.map((u) => <option key={u.name}>{u.name}</option>)}</select>
        <select aria-label="Operation" value={kind} onChange={(e) => setKind(e.currentTarget.value as 'read' | 'write')}><option>read</option><option>write</option></select>
        <input aria-label="Key" placeholder="Key" value={text} spellcheck={false} onInput={(e) => setText(e.currentTarget.value)} /><span>?</span>
      </div>
      {text && <p role="status" class={'note ' + (by.length ? 'good' : 'bad')}>
        {by.length ? <>Allowed by {by.length > 1 ? 'roles' : 'role'} <strong>{by.join(', ')}</strong>.</>
          : <>Denied. {others.length ? <>Role <strong>{others[0]}</strong> would allow it.</> : 'No role visible to you allows it.'}</>}
      </p>}
      <Command line={`detcdctl role can ${operands(encode(name), kind, text ? key : 'KEY')}`} />
    </Card>
  );
}
