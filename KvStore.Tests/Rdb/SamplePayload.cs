using KvStore.Tests.Redis;

namespace KvStore.Tests.Rdb;

/// <summary>
/// What <c>DUMP</c> gives in servers from Redis 2.4 to 8.8 and Valkey 9.1, for every form of a value.
/// </summary>
/// <param name="Name">The server, and what it is.</param>
/// <param name="Replies">
/// Commands with the replies that the server gives to them. None for what the store lacks.
/// </param>
internal sealed record SamplePayload(string Name, byte[] Bytes, IReadOnlyList<(string Command, string Reply)> Replies)
{
    public static IReadOnlyList<SamplePayload> All { get; } =
    [
        .. File.ReadLines(Repository.GetPath("KvStore.Tests", "Rdb", "payloads.txt"))
            .Select(line => line.Split(" | "))
            .Select(parts =>
                new SamplePayload(
                    parts[0], Convert.FromHexString(parts[1]), [.. parts.Skip(2).SelectMany(CommandTests.ParseTable)])),
    ];

    public string Key => RedisClient.SplitArguments(Replies[0].Command)[1];
}
