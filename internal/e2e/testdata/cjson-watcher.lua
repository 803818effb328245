-- Keeps a copy of the keys under "app/" as APISIX does: it lists them, resumes its watch after each
-- failure, and lists again only after a compaction. It prints the copy once that has "app/end".
-- Usage: luajit cjson-watcher.lua HOST PORT.
local cjson = require("cjson")

local key, range_end, last_key = "YXBwLw==", "YXBwMA==", "YXBwL2VuZA==" -- app/, app0, app/end
local copy, revision

-- post returns the response as a file. The shell's first line is the process id of curl.
local function post(path, body)
  local response = io.popen(("echo $$; exec curl -sN --noproxy '*' http://%s:%s/v3/%s -d '%s'")
    :format(arg[1], arg[2], path, cjson.encode(body)))
  return response, response:read("*l")
end

local function report()
  print(copy[last_key] and cjson.encode(copy) or ("at %d"):format(revision))
  io.stdout:flush()
end

local function list()
  local response = post("kv/range", {key = key, range_end = range_end})
  local ok, answer = pcall(cjson.decode, response:read("*a"))
  response:close()
  if ok and answer.header then
    copy, revision = {}, tonumber(answer.header.revision)
    for _, kv in ipairs(answer.kvs or {}) do copy[kv.key] = kv.value end
    report()
  end
end

local function watch()
  local response, pid = post("watch", {create_request = {key = key, range_end = range_end,
    start_revision = revision + 1}})
  for line in response:lines() do
    local ok, answer = pcall(cjson.decode, line)
    local result = ok and answer.result or {}
    if result.compact_revision then copy = nil end
    for _, event in ipairs(result.events or {}) do
      copy[event.kv.key] = event.kv.value
      revision = tonumber(event.kv.mod_revision)
      report()
    end
    if not copy or copy[last_key] then
      os.execute("kill " .. pid)
      break
    end
  end
  response:close()
end

while not (copy and copy[last_key]) do
  if copy then watch() else list() end
  os.execute("sleep 0.1")
end
