// Users, roles and their permissions.
import { call, Failure, user as me } from './api';
import { encode, operands, toArray } from './bytes';
import { outage, withMajority } from './health';
import { askEach } from './paging';
import { Card, Command, Omitted, Table, Trouble, useAsked } from './parts';
import { covers, describe, type Permission, permissionsOf, rolesOf } from './rights';
import { useParam } from './state';

interface Role { name: string; permissions: Permission[] }
interface User { name: string; roles: string[] }

/** Makes a call that needs the root role, or returns null for other users. */
async function asRoot<T>(path: string, stop: AbortSignal): Promise<T | null> {
  try {
    return await call<T>(path, {}, stop);
  } catch (e) {
    if (e instanceof Failure && e.denied && me.value) return null;
    throw e;
  }
}

async function look(stop: AbortSignal) {
  const listed = await asRoot<{ users?: string[] }>('auth/user/list', stop);
  // etcd 3.4 lacks this call.
  const status = await call<{ enabled?: boolean }>('auth/status', {}, stop)
    .catch(() => ({ enabled: true }));
  const users = await askEach(listed ? listed.users ?? [] : [me.value],
    async (name): Promise<User> => ({ name, roles: await rolesOf(name, stop) }));
  const names = listed ? (await call<{ roles?: string[] }>('auth/role/list', {}, stop)).roles ?? []
    : users[0].roles;
  const roles = await askEach(names,
    async (name): Promise<Role> => ({ name, permissions: await permissionsOf(name, stop) }));
  return { enabled: status.enabled ?? false, users, roles, complete: listed !== null };
}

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
            {!data.complete && <Omitted>Only the root role sees other users and roles.</Omitted>}
            <Command line="detcdctl user list" />
          </Card>
          <Card title="Roles">
            <Table label="Roles" rows={data.roles} id={(r) => r.name} columns={[
              { head: 'Role', by: (r) => r.name, cell: (r) => <strong>{r.name}</strong> },
              { head: 'Permissions', cell: (r) => r.name === 'root' ? 'full access' : r.permissions.length === 0 ? <span class="dim">none</span>
                : <ul class="plain">{r.permissions.map((p, i) => <li key={i}>{p.kind === 'readwrite' ? 'read and write' : p.kind} <code class="key">{describe(p)}</code></li>)}</ul> },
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
  const [chosen, setName] = useParam('user');
  const [operation, setKind] = useParam('operation');
  const [key, setKey] = useParam('key');
  const name = (users.find((u) => encode(u.name) === chosen) ?? users[0]).name;
  const kind = operation === 'write' ? 'write' : 'read';
  const text = new TextDecoder().decode(toArray(key));
  const may = (r: Role) => r.name === 'root' || r.permissions.some((p) => (p.kind === kind || p.kind === 'readwrite') && covers(p, key));
  const own = users.find((u) => u.name === name)?.roles ?? [];
  const by = roles.filter((r) => own.includes(r.name) && may(r)).map((r) => r.name);
  const others = roles.filter((r) => !own.includes(r.name) && r.name !== 'root' && may(r)).map((r) => r.name);
  return (
    <Card title="Check permissions" wide>
      <div class="row wrap">
        <span>Can</span>
        <select aria-label="User" value={name} onChange={(e) => setName(encode(e.currentTarget.value))}>{users.map((u) => <option key={u.name} value={u.name}>{u.name}</option>)}</select>
        <select aria-label="Operation" value={kind} onChange={(e) => setKind(e.currentTarget.value)}><option>read</option><option>write</option></select>
        <input aria-label="Key" placeholder="Key" value={text} spellcheck={false} onInput={(e) => setKey(encode(e.currentTarget.value))} /><span>?</span>
      </div>
      {text && <p role="status" class={'note ' + (by.length ? 'good' : 'bad')}>
        {by.length ? <>Allowed by {by.length > 1 ? 'roles' : 'role'} <strong>{by.join(', ')}</strong>.</>
          : <>Denied. {others.length ? <>{others.length > 1 ? 'Roles' : 'Role'} <strong>{others.join(', ')}</strong> would allow it.</> : 'No role visible to you allows it.'}</>}
      </p>}
      <Command line={`detcdctl role can ${operands(encode(name), kind, text ? key : 'KEY')}`} />
    </Card>
  );
}
