# What Python's grpcio is asked to do. TestRecordedClients runs it.
import sys
import grpc

def write(text):  # google.protobuf.StringValue, for texts of less than 128 bytes
    return b"\n" + bytes([len(text)]) + text.encode() if text else b""

def read(message):
    return message[2:].decode()

channel = grpc.insecure_channel(sys.argv[1])
def ask(text, **options):
    method = channel.unary_unary("/test.Script/Ask", write, read)
    try:
        answer, call = method.with_call(text, timeout=options.pop("timeout", 20), **options)
        print(answer, call.initial_metadata(), call.trailing_metadata())
    except grpc.RpcError as e:
        print(e.code(), e.details())

ask("hello", metadata=(("x", "1"), ("x", "2"), ("x-bin", b"\x00\xff")))
ask("small when it is packed, small when it is packed", compression=grpc.Compression.Gzip)
ask("fail")
ask("wait", timeout=0.3)
print(list(channel.unary_stream("/test.Script/Tell", write, read)("three", timeout=20)))
print(list(channel.stream_stream("/test.Script/Talk", write, read)(iter(["a", "", "b"]), timeout=20)))
channel.close()
