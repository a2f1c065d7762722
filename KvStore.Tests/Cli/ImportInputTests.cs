using System.IO.Compression;
using System.IO.Pipelines;
using KvStore.Cli;
using KvStore.Cli.Infrastructure;

namespace KvStore.Tests.Cli;

/// <summary>The forms in which people bring a file to <c>kvstore import</c>, and what it says it leaves out.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ImportInputTests(FlushableCluster cluster) : IAsyncLifetime
{
    // Saved by Redis 8.10.5: three hashes from HIMPORT, and two strings to which a module has attached metadata.
    private static readonly byte[] Redis810File = Convert.FromBase64String("""
        UkVESVMwMDE1+glyZWRpcy12ZXIGOC4xMC41+gpyZWRpcy1iaXRzwED6BWN0aW1lwscfQWv6CHVzZWQtbWVtwjCxDwD6CGFvZi1iYXNlwAD6
        EGxwLWJhY2tsZW4tZml4ZWTAAfIBAgFiwwlARgF4eOA5AAF4ePIAAgNhZ2UEbmFtZf4A+wUAHgVzbWFsbBAQAAAAAwAAAR8Bg0FuYQT/8wEJ
        9cQoBQVoZWxsbwIBAwAAwD8Fww8WBDB4YS5h4AMABDllcC01AAAIb3B0aW9uYWwBdiAFbGFyZ2UAwCDDCUBGAXh44DkAAXh48wEI9sQoBQVo
        ZWxsbwIBAwAAwD8Fww8WBDB4YS5h4AMABDllcC01AAAIcmVxdWlyZWQBdx4Ed2lkZRAQAAAAAwABAYN0d28EAQH//1MJL/UwmFE6
        """);

    private readonly TemporaryFolder _folder = new();

    private string Target => $"127.0.0.1:{cluster.GetRedisPort("leader")}";

    public async ValueTask InitializeAsync() => Assert.Equal("+OK", await ExecuteAsync("FLUSHALL"));

    public ValueTask DisposeAsync()
    {
        _folder.Dispose();
        return ValueTask.CompletedTask;
    }

    [Fact]
    public async Task Hashes_with_templates_are_imported_and_the_metadata_of_keys_is_listed()
    {
        var result = (await ImportAsync("dump.rdb", Redis810File)).AssertSuccess();

        var longText = new string('x', 70);
        Assert.Matches(@"^Skipped:\s+the module metadata KMT1 of keys\s+.*KMT2.*\s+.*verified: 5", result.Output);
        Assert.Equal("*2 $3 Ana $2 31", await ExecuteAsync("HMGET small name age"));
        Assert.Equal($"*2 $70 {longText} $2 32", await ExecuteAsync("HMGET large name age"));
        Assert.Equal("*2 $3 two $1 1", await ExecuteAsync($"HMGET wide b {longText}"));
        Assert.Equal("*2 $1 v $1 w", await ExecuteAsync("MGET optional required"));
    }

    // Each record follows the layout in the rdb.c of Redis 8.12 or Valkey 9.2, and precedes the string "k".
    [Theory]
    [InlineData("REDIS0017", "F1", 0, "the marks that protect keys from eviction")]
    [InlineData("REDIS0017", "F78100000000000000000202020200", 0, "what the module type AAAAAAAAA keeps")]
    [InlineData("REDIS0017", "21016208027878", 3, "'b': Unsupported data type: compressed bitmap")]
    [InlineData("REDIS0017", "2201730000000000000000027878", 3, "'s': Unsupported data type: set whose members")]
    [InlineData("REDIS0017", "230173000000000000000001000178", 3, "'s': Unsupported data type: set whose members")]
    [InlineData("REDIS0017", "1E01680A0A000000010007" + "01FF00", 3, "'h': The hash template 7 is missing")]
    [InlineData("VALKEY081", "1701700101610101660176", 3, "'p': Unsupported data type: path hash")]
    [InlineData("VALKEY080", "F3016A017C877C87" + "0001610176", 0, "being copied from another master")] // Slot of "a".
    public async Task What_cannot_be_imported_is_named_and_the_keys_after_it_are_read(
        string header, string hex, int exitCode, string expected)
    {
        var result = await ImportAsync("dump.rdb", CreateFile(header, Convert.FromHexString(hex)));

        Assert.Contains(expected, result.AssertExitCode(exitCode).Output, StringComparison.Ordinal);
        Assert.Equal("*1 $1 k", await ExecuteAsync("KEYS *"));
    }

    [Theory]
    [InlineData("dump.rdb.gz")]
    [InlineData("dump.rdb.zst")]
    public async Task A_compressed_file_is_imported(string name)
    {
        (await ImportAsync(name, Compress(Redis810File, name))).AssertSuccess();

        Assert.Equal(":5", await ExecuteAsync("DBSIZE"));
    }

    [Theory]
    [InlineData("dump.rdb.gz")]
    [InlineData("dump.rdb.zst")]
    public async Task A_compressed_file_that_is_cut_short_is_an_error(string name) =>
        Assert.Matches(
            "damaged|ended unexpectedly",
            (await ImportAsync(name, Compress(Redis810File, name)[..100])).AssertExitCode(1).Error);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Standard_input_is_imported(bool isCompressed)
    {
        // redis-cli --rdb - ends its output with a marker of 40 characters.
        byte[] bytes = isCompressed ? Compress(Redis810File, ".gz") : [.. Redis810File, .. new byte[40]];
        using var error = new StringWriter();
        using var context = new CliContext(_ => null, TextWriter.Null, TextWriter.Synchronized(error))
        {
            OpenInput = () => PipeReader.Create(new MemoryStream(bytes)).AsStream(),
        };

        var exitCode = await CliApplication.RunAsync(["import", "-", "--to", Target], context, TestRun.Token);

        Assert.True(exitCode == ExitCode.Success, $"{error}");
        Assert.Equal(":5", await ExecuteAsync("DBSIZE"));
    }

    [Fact]
    public async Task A_second_file_after_the_first_is_reported_as_missing()
    {
        var result = await ImportAsync("both.rdb", [.. CreateFile("REDIS0011", []), .. Redis810File]);

        Assert.Contains("import one file at a time", result.AssertExitCode(3).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_AOF_beside_the_file_is_pointed_out_and_is_itself_refused_with_the_way_to_import_it()
    {
        var aof = Directory.CreateDirectory(Path.Combine(_folder.Path, "appendonlydir")).FullName;

        var result = (await ImportAsync("dump.rdb", Redis810File)).AssertSuccess();

        Assert.Contains($"{aof} may have later writes", result.Error, StringComparison.Ordinal);
        (await KvStoreCli.RunAsync("import", aof, "--to", Target)).AssertError(2, "load that into Redis");
        (await ImportAsync("appendonly.aof", [.. "*2\r\n$6\r\nSELECT\r\n"u8])).AssertError(1, "Load it into Redis");
    }

    private static byte[] CreateFile(string header, byte[] records) =>
        [.. Encoding.ASCII.GetBytes(header), .. records, 0, 1, .. "k"u8, 1, .. "v"u8, 0xFF, .. new byte[sizeof(long)]];

    private static byte[] Compress(byte[] bytes, string name)
    {
        var output = new MemoryStream();
        using (Stream compressor = name.EndsWith(".gz", StringComparison.Ordinal)
            ? new GZipStream(output, CompressionMode.Compress)
            : new ZstandardStream(output, CompressionMode.Compress))
        {
            compressor.Write(bytes);
        }

        return output.ToArray();
    }

    private async Task<CliResult> ImportAsync(string name, byte[] content)
    {
        var path = Path.Combine(_folder.Path, name);
        await File.WriteAllBytesAsync(path, content, TestRun.Token);
        return await KvStoreCli.RunAsync("import", path, "--to", Target);
    }

    private async Task<string> ExecuteAsync(string command)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        return await client.ExecuteAsync(command);
    }
}
