-- Requests with the fields of lua-resty-etcd, APISIX's client, which needs nginx to run. They are
-- encoded by the same library: luajit cjson-client.lua HOST PORT.
local cjson = require("cjson")

local key, range_end, value = "bHVhL2s=", "bHVhMA==", "dg==" -- lua/k, lua0, v

-- post returns the response as a file. The shell's first line is the process id of curl.
local function post(path, body)
  local response = io.popen(("echo $$; exec curl -sN --noproxy '*' http://%s:%s/v3/%s -d '%s'")
    :format(arg[1], arg[2], path, cjson.encode(body)))
  return response, response:read("*l")
end

local function call(path, body)
  local response = post(path, body)
  local text = response:read("*a")
  response:close()
  local answer = cjson.decode(text)
  return (answer.result or answer).header and (answer.result or answer) or error(path .. ": " .. text)
end

local lease = call("lease/grant", {TTL = 600, ID = 0}).ID
local first = tonumber(call("kv/put", {key = key, value = value, lease = lease, prev_kv = true,
  ignore_value = false, ignore_lease = false}).header.revision)
assert(call("kv/range", {key = key, range_end = range_end, limit = 0, revision = first,
  sort_order = 0, sort_target = 0, serializable = false, keys_only = false, count_only = false,
  min_mod_revision = 0, max_mod_revision = 0, min_create_revision = 0, max_create_revision = 0,
}).kvs[1].value == value)

local put = {{requestPut = {key = key, value = value, lease = lease}}}
assert(not call("kv/txn", {compare = {{key = key, target = "CREATE", createRevision = 0}},
  success = put}).succeeded)
assert(call("kv/txn", {compare = {{key = key, target = "MOD", result = "EQUAL", mod_revision = first}},
  success = put, failure = cjson.null}).succeeded)

assert(call("lease/keepalive", {ID = lease}).TTL == "600")
assert(call("kv/lease/timetolive", {ID = lease, keys = true}).keys[1] == key)
assert(call("lease/leases", {}).leases[1].ID)
assert(call("kv/deleterange", {key = key, range_end = range_end, prev_kv = true}).deleted == "1")
call("kv/lease/revoke", {ID = lease})

local watch, pid = post("watch", {create_request = {key = key, range_end = range_end, prev_kv = true,
  start_revision = first, watch_id = 0, progress_notify = true, fragment = false, filters = {"NOPUT"}}})
local created, events = watch:read("*l"), watch:read("*l")
os.execute("kill " .. pid)
assert(cjson.decode(created).result.created, created)
assert(cjson.decode(events).result.events[1].type == "DELETE", events)
print("ok")
