using KvStore.Tests.Redis;

namespace KvStore.Tests.Rdb;

/// <summary>
/// A <c>DUMP</c> payload captured from a real server. The samples cover every RDB encoding from Redis 2.4 to 8.10 and
/// Valkey 9.1. Each line of payloads.txt has the form <c>name | hex payload | command → reply</c>.
/// </summary>
/// <param name="Name">The server and the kind of value.</param>
/// <param name="Replies">Commands and that server's replies to them. Empty if the type is unsupported.</param>
internal sealed record SamplePayload(string Name, byte[] Bytes, IReadOnlyList<(string Command, string Reply)> Replies)
{
    public static IReadOnlyList<SamplePayload> All { get; } =
        [.. File.ReadLines(Repository.GetPath("KvStore.Tests", "Rdb", "payloads.txt")).Select(Parse)];

    /// <summary>The key that the commands in <see cref="Replies"/> read.</summary>
    public string Key => RedisClient.SplitArguments(Replies[0].Command)[1];

    private static SamplePayload Parse(string line)
    {
        var columns = line.Split(" | ");
        var replies = columns.Skip(2).SelectMany(ReplyTable.Parse);
        return new SamplePayload(columns[0], Convert.FromHexString(columns[1]), [.. replies]);
    }
}
