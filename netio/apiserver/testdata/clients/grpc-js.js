// What Node's @grpc/grpc-js is asked to do. TestRecordedClients runs it.
const grpc = require('@grpc/grpc-js');

const write = text => text ? Buffer.concat([Buffer.from([10, text.length]), Buffer.from(text)]) : Buffer.alloc(0);
const read = message => message.subarray(2).toString();
const client = new grpc.Client(process.argv[2], grpc.credentials.createInsecure());
const later = seconds => ({deadline: Date.now() + 1000 * seconds});

const ask = (text, fields = {}, seconds = 20) => new Promise(done => {
  const metadata = new grpc.Metadata();
  for (const name in fields) for (const value of fields[name]) metadata.add(name, value);
  client.makeUnaryRequest('/test.Script/Ask', write, read, text, metadata, later(seconds), (err, answer) => {
    console.log(err ? `${err.code} ${err.details}` : answer);
    done();
  });
});

const all = stream => new Promise(done => {
  stream.on('data', text => console.log(text));
  stream.on('error', err => console.log(err.message));
  stream.on('status', status => done(console.log(status.code)));
});

(async () => {
  await ask('hello', {x: ['1', '2'], 'x-bin': [Buffer.from([0, 255])]});
  await ask('fail');
  await ask('wait', {}, 0.3);
  await all(client.makeServerStreamRequest('/test.Script/Tell', write, read, 'three', later(20)));
  const talk = client.makeBidiStreamRequest('/test.Script/Talk', write, read, later(20));
  for (const text of ['a', '', 'b']) talk.write(text);
  talk.end();
  await all(talk);
  client.close();
})();
