using System.Net.Sockets;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Receives the keyspace events of a Redis server, in groups that <see cref="Separator"/> ends.</summary>
internal sealed class RedisEventRecorder : IDisposable
{
    /// <summary>The request that ends a group of events.</summary>
    public static readonly string[] Separator = ["PUBLISH", SeparatorChannel, ""];

    private const string SeparatorChannel = "separator";

    private readonly TcpClient _client;
    private readonly BufferedStream _stream;

    public RedisEventRecorder(int port)
    {
        _client = new TcpClient("127.0.0.1", port);
        _stream = new BufferedStream(_client.GetStream());

        // The events of long keys could otherwise exceed the limit before they are read.
        _stream.Write(RedisClient.Encode("CONFIG SET client-output-buffer-limit \"pubsub 0 0 0\""));
        _stream.Write(RedisClient.Encode("PSUBSCRIBE *"));
        _stream.Flush();
        ServerReply.Read(_stream);
        ServerReply.Read(_stream);
    }

    /// <summary>Waits for the next group, and formats it like <see cref="CommandHarness.DequeueEvents"/>.</summary>
    public string ReadGroup()
    {
        var events = new List<string>();
        while (ServerReply.Read(_stream).Items is [_, _, { Text: not SeparatorChannel } channel, var body])
        {
            events.Add(KeyspaceEventTables.Describe(ToUtf8(channel), ToUtf8(body)));
        }

        return string.Join(", ", events);

        static string ToUtf8(ServerReply reply) => Encoding.UTF8.GetString(Encoding.Latin1.GetBytes(reply.Text!));
    }

    public void Dispose() => _client.Dispose();
}
