using System.IO.Hashing;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>Reads an RDB file whole and in pieces, as <c>kvstore import</c> does, and restores its keys.</summary>
internal sealed class RdbFileTarget : FuzzTarget
{
    private static readonly byte[][] Records =
    [
        [RdbOpcode.Aux, 14, .. "repl-stream-db"u8, 0xC0, 1],
        [RdbOpcode.SelectDb, 0x81, 0, 0, 0, 0, 0, 0, 0, 1],
        [RdbOpcode.ResizeDb, 3, 1],
        [RdbOpcode.SlotInfo, 1, 3, 1],
        [RdbOpcode.FunctionLibrary, 0x80, 0, 0, 0, 2, .. "#!"u8],
        [RdbOpcode.ExpireTimeMs, 0, 0, 0, 0, 0, 1, 0, 0],
        [RdbOpcode.ExpireTimeSeconds, 0, 0, 0, 0x70],
        [RdbOpcode.LruIdleTime, 5],
        [RdbOpcode.LfuFrequency, 5],
    ];

    protected override Task<bool> RunAsync(Random random)
    {
        var records = Enumerable.Range(0, 6).Select(i => i % 2 == 0 ? random.Pick(Records) : CreateKey(random));
        byte[] content = [.. "REDIS0012"u8, .. random.MutateFrames(records), RdbOpcode.EndOfFile];
        byte[] file = [.. content, .. BitConverter.GetBytes(Crc64.HashToUInt64(RdbPayload.Checksum, content))];

        var (keys, error) = Read([file]);
        var split = Read(random.Split(file));

        Assert.Equal(error, split.Error);
        Assert.Equal(keys.Select(Describe), split.Keys.Select(Describe));
        using var store = new CommandHarness(random.Next(3));
        foreach (var key in keys)
        {
            Assert.True(key is { Database: >= 0, ExpiresAtMs: >= 0 }, Describe(key));
            Assert.NotEqual(key.Problem is null, key.Value is null);
            if (key.Payload is { } payload)
            {
                var reply = store.ExecuteChecked("RESTORE a 0", payload.ToArray(), "REPLACE"u8.ToArray());
                Assert.Equal(Reply.Ok.ToText(), reply.ToText());

                // An import from a running server gets payloads, whose footers it does not check.
                RdbKey.FromPayload(key.Name, payload[..random.Next(payload.Length)], key.ExpiresAtMs);
            }
        }

        return Task.FromResult(error is null);
    }

    private static byte[] CreateKey(Random random)
    {
        var value = RdbSamples.Pick(random);
        return [value[0], 3, .. "key"u8, .. value[1..]];
    }

    private static string Describe(RdbKey key) =>
        $"{key.Database} {Convert.ToHexString(key.Name.Span)} {key.ExpiresAtMs} {key.Problem} "
        + Convert.ToHexString(key.Payload.GetValueOrDefault().Span);

    private static (List<RdbKey> Keys, string? Error) Read(List<byte[]> pieces)
    {
        var keys = new List<RdbKey>();
        try
        {
            foreach (var key in new RdbFile(new RdbReader(new SplitStream(pieces))).ReadKeys())
            {
                keys.Add(key);
            }

            return (keys, null);
        }
        catch (Exception e) when (e is RdbException or EndOfStreamException)
        {
            return (keys, e.Message);
        }
    }
}
