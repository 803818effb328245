// Watches a key as alice with Node's etcd3, and prints what its program sees.
// Usage: node watch.js HOST PORT CA KEY
const { readFileSync } = require("node:fs");
const { Etcd3 } = require("etcd3");

const [, port, ca, key] = process.argv.slice(2);
const client = new Etcd3({
  // grpc-js would send an IP address as the TLS server name, which Node refuses.
  hosts: `https://localhost:${port}`,
  credentials: { rootCertificate: readFileSync(ca) },
  auth: { username: "alice", password: "alice-word" },
});

async function main() {
  // The calls that programs make besides: each kind of compare, and a lock.
  await client.if("app/new", "Create", "==", 0).then(client.put("app/new").value("1")).commit();
  const swap = client.if("app/new", "Value", "==", "1").and("app/new", "Version", ">", 0);
  if (!(await swap.and("app/new", "Mod", ">", 1).commit()).succeeded) throw new Error("no swap");
  await client.stm().transact(async (tx) => tx.put("app/new").value(await tx.get("app/new")));
  await client.lock("app/lock").do(() => {});

  client.watch().key(key).watcher()
    .on("connected", () => console.log("watching"))
    .on("put", (kv) => console.log(`event ${kv.value}`))
    .on("error", () => console.log("error"));
}

main();
