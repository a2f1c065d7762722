using KvStore.Cli.Import;
using KvStore.Rdb;
using static KvStore.Tests.Cli.ExportSamples;

namespace KvStore.Tests.Cli;

/// <summary>What the tool does about search indexes, which are not copied with the keys.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class SearchIndexMigrationTests : IAsyncLifetime
{
    private static readonly string[] Commands =
    [
        "FT.CREATE books PREFIX 1 book: SCHEMA year NUMERIC title TEXT",
        "FT.ALIASADD library books",
        "SELECT 2",
        "FT.CREATE \"my pets\" ON JSON SCHEMA \"$.kind\" AS kind TAG",
    ];

    private readonly TemporaryFolder _folder = new();
    private readonly TemporaryFolder _backups = new();
    private TestCluster _source = null!;

    private int Source => _source.Leader.RedisPort;

    public async ValueTask InitializeAsync()
    {
        _source = await TestCluster.StartAsync(new() { Size = 1, Settings = { ["BACKUP_URL"] = _backups.Path } });
        await RunAsync(
            Source,
            "FT.CREATE books SKIPINITIALSCAN PREFIX 1 book: SCHEMA year NUMERIC",
            "HSET book:1 year 1875 title Capra",
            "FT.ALTER books SCHEMA ADD title TEXT",
            "FT.ALIASADD library books",
            "SELECT 1",
            Commands[^1],
            "SWAPDB 1 2");
    }

    public async ValueTask DisposeAsync()
    {
        await _source.DisposeAsync();
        _folder.Dispose();
        _backups.Dispose();
    }

    [Theory]
    [InlineData("export")]
    [InlineData("import")]
    public async Task A_copy_to_a_server_prints_the_commands_that_create_the_indexes_there(string command)
    {
        await using var target = await TestCluster.StartAsync(new() { Size = 1 });
        string[] source = command == "export" ? ["--node", _source.Leader.Url] : [$"127.0.0.1:{Source}"];

        var result = await KvStoreCli.RunAsync(
            [command, .. source, "--once", "--to", $"127.0.0.1:{target.Leader.RedisPort}"]);

        Assert.Contains("database 2: the search index 'my pets'", result.AssertSuccess().Output);
        Assert.Equal(Commands, GetCommands(result));
        await RunAsync(target.Leader.RedisPort, Commands);
        Assert.Equal(["*2 :1 $6 book:1"], await RunAsync(target.Leader.RedisPort, "FT.SEARCH library capra NOCONTENT"));
    }

    [Fact]
    public async Task An_index_whose_name_the_target_has_is_to_be_compared()
    {
        await using var target = await TestCluster.StartAsync(new() { Size = 1 });
        await RunAsync(target.Leader.RedisPort, "FT.CREATE books SCHEMA other TAG");

        var result = await KvStoreCli.RunAsync(
            "export", "--node", _source.Leader.Url, "--once", "--to", $"127.0.0.1:{target.Leader.RedisPort}");

        Assert.Contains("'books'; the target has one of that name", result.AssertSuccess().Output);
        Assert.Equal(Commands[2..], GetCommands(result));
    }

    [Fact]
    public async Task Only_the_indexes_of_the_copied_database_are_listed_under_its_new_number()
    {
        await using var target = await TestCluster.StartAsync(new() { Size = 1 });

        var result = await KvStoreCli.RunAsync(
            "import", $"127.0.0.1:{Source}/2", "--once", "--json", "--to", $"127.0.0.1:{target.Leader.RedisPort}/5");

        var commands = result.AssertSuccess().Json.GetProperty("index_commands").EnumerateArray();
        Assert.Equal(["SELECT 5", Commands[^1]], commands.Select(command => command.GetString()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_export_to_a_file_prints_the_commands(bool isFromBackup)
    {
        (await KvStoreCli.RunAsync("backup", "create", "--node", _source.Leader.Url)).AssertSuccess();
        string[] source = isFromBackup ? ["--url", _backups.Path] : ["--node", _source.Leader.Url];

        var result = await KvStoreCli.RunAsync(["export", Path.Combine(_folder.Path, "dump.rdb"), .. source]);

        Assert.Equal(Commands, GetCommands(result.AssertSuccess()));
    }

    [Fact]
    public async Task A_file_with_the_indexes_of_Redis_is_imported_without_them()
    {
        // The module type ft_index0 in version 24, the time of loading, a count, a name, a score, and the end.
        byte[] indexes =
        [
            RdbOpcode.ModuleAux, 0x81, 0x7E, 0xDF, 0xE2, 0x9D, 0xD7, 0xB1, 0xD0, 0x18, 2, 1,
            2, 1, 5, 4, .. "idx\0"u8, 4, .. BitConverter.GetBytes(1.0), 0,
        ];
        byte[] hash = [4, 6, .. "book:2"u8, 1, 4, .. "year"u8, 4, .. "1900"u8];
        var path = Path.Combine(_folder.Path, "stack.rdb");
        byte[] file = [.. "REDIS0011"u8, .. indexes, .. hash, RdbOpcode.EndOfFile, .. new byte[8]];
        await File.WriteAllBytesAsync(path, file, TestRun.Token);

        var result = await KvStoreCli.RunAsync("import", path, "--to", $"127.0.0.1:{Source}");

        Assert.Matches(@"^Skipped:\s+any search indexes .* FT\.CREATE", result.AssertSuccess().Output);
        Assert.Equal(["*2 :1 $6 book:2"], await RunAsync(Source, "FT.SEARCH books \"@year:[1900 1900]\" NOCONTENT"));
    }

    [Fact]
    public async Task A_key_that_is_restored_from_a_backup_enters_the_index()
    {
        (await KvStoreCli.RunAsync("backup", "create", "--node", _source.Leader.Url)).AssertSuccess();
        var index = await _source.GetLastIndexAsync();
        await RunAsync(Source, "DEL book:1");

        var result = await KvStoreCli.RunAsync(
            "backup", "restore-keys", "--match", "book:*", "--index", $"{index}", "--node", _source.Leader.Url);

        result.AssertSuccess();
        Assert.Equal(["*2 :1 $6 book:1"], await RunAsync(Source, "FT.SEARCH books capra NOCONTENT"));
    }

    [Fact]
    public async Task A_cluster_with_an_index_does_not_become_a_shard()
    {
        string[] convert = ["shard", "convert", "--watch", "0.1", "--node", _source.Leader.Url];

        var check = await KvStoreCli.RunAsync(convert);
        var forced = await KvStoreCli.RunAsync([.. convert, "--force"]);

        Assert.Contains("The search index 'my pets' in database 2 cannot span shards", check.AssertExitCode(3).Output);
        forced.AssertError(1, "FT.DROPINDEX");
    }

    [Fact]
    public void Arguments_are_quoted_for_redis_cli_and_only_the_option_to_skip_keys_is_left_out()
    {
        string[] arguments = ["PREFIX", "3", "", "SKIPINITIALSCAN", "\"\\\n\u00FF", "skipinitialscan", "SCHEMA", "a"];
        var index = new IndexDefinition(
            Database: 0, "it's"u8.ToArray(), [.. arguments.Select(Encoding.Latin1.GetBytes)], Aliases: []);

        var command = Assert.Single(SearchIndexes.FormatCommands([index], database => database));

        Assert.Equal("""FT.CREATE "it's" PREFIX 3 "" SKIPINITIALSCAN "\"\\\x0a\xff" SCHEMA a""", command);
    }

    private static IEnumerable<string> GetCommands(CliResult result) => result.Output.Split('\n')
        .SkipWhile(line => !line.EndsWith("in redis-cli:", StringComparison.Ordinal))
        .Skip(1)
        .TakeWhile(line => line.StartsWith(' '))
        .Select(line => line.Trim());
}
