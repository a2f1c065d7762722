using System.Buffers;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>Parses a pipeline of requests whole and in pieces, and executes the data commands in it.</summary>
internal sealed class RespTarget : FuzzTarget
{
    // Small enough for short input to contain large requests, and requests that are discarded.
    private static readonly RequestLimits SmallLimits = new(LargeBytes: 60, MaxValueBytes: 100, MaxRequestBytes: 200);

    private static readonly string[] Commands =
    [
        "PING", "GET a", "SET a \"two words\" EX 100", "SET b \"\"", "INCRBY n 7", "RPUSH l a b c d e f g h i j",
        "LRANGE l 0 -1", "HSET h f \"\r\n*1\r\n\"", "ZADD z 1.5 a -inf b", "XADD s 1-1 f v", "XRANGE s - + COUNT 2",
        $"APPEND a {new string('x', 70)}", $"MSET a {new string('x', 120)} b {new string('y', 90)}",
    ];

    protected override Task<bool> RunAsync(Random random)
    {
        var sent = random.MutateFrames([.. random.GetItems(Commands, random.Next(2, 7)).Select(Encode)]);
        var limits = random.Next(3) > 0 ? SmallLimits : null;
        var isUnauthenticated = limits is null && random.Next(2) == 0;

        var whole = Parse([sent], new RequestReader(limits) { IsUnauthenticated = isUnauthenticated });
        var split = Parse(random.Split(sent), new RequestReader(limits) { IsUnauthenticated = isUnauthenticated });

        Assert.Equal(whole.Outcomes, split.Outcomes);
        var keys = new Range[4];
        Assert.All(keys[..RequestReader.PeekFirstArguments(sent, keys)], key => key.GetOffsetAndLength(sent.Length));
        using var store = new CommandHarness(random.Next(3));
        foreach (var request in whole.Requests.Where(request => BuiltInCommands.Table.Find(request[0]) is DataCommand))
        {
            store.ExecuteChecked(request);
        }

        return Task.FromResult(whole.Error is null);

        byte[] Encode(string command) =>
            random.Next(4) == 0 ? Encoding.UTF8.GetBytes($"{command}\r\n") : RedisClient.Encode(command);
    }

    private static (List<byte[][]> Requests, List<string> Outcomes, string? Error) Parse(
        IEnumerable<byte[]> pieces, RequestReader reader)
    {
        var requests = new List<byte[][]>();
        var outcomes = new List<string>();
        SegmentedInput.Feed(pieces, ReadAll);
        return (requests, [.. outcomes, $"{reader.Error}"], reader.Error);

        bool ReadAll(ref ReadOnlySequence<byte> input)
        {
            while (true)
            {
                if (reader.TryRead(ref input, out var request))
                {
                    requests.Add([request[0].ToArray(), .. request.Rest.Select(argument => argument.ToArray())]);
                    outcomes.Add(string.Join(' ', requests[^1].Select(argument => Convert.ToHexString(argument))));
                }
                else if (reader.Rejection is { } rejection)
                {
                    outcomes.Add(rejection);
                    reader.Rejection = null;
                }
                else if (reader.MissingBytes > 0)
                {
                    Assert.InRange(reader.MissingBytes, 1, SmallLimits.MaxRequestBytes);
                    reader.GrantMemory();
                }
                else
                {
                    return reader.Error is null;
                }
            }
        }
    }
}
