namespace KvStore.Tests.Cli;

/// <summary>The help of <c>kvstore</c>, and how it reports invalid arguments and environment variables.</summary>
public sealed class UsageTests
{
    [Theory]
    [InlineData("")]
    [InlineData("status")]
    [InlineData("transfer-leader")]
    [InlineData("member")]
    [InlineData("member list")]
    [InlineData("member add")]
    [InlineData("member remove")]
    [InlineData("member sync")]
    [InlineData("member wait-to-stop")]
    [InlineData("eviction")]
    [InlineData("eviction show")]
    [InlineData("eviction set")]
    [InlineData("backup")]
    [InlineData("backup list")]
    [InlineData("backup log")]
    [InlineData("backup verify")]
    [InlineData("backup restore")]
    [InlineData("backup create")]
    [InlineData("snapshot")]
    [InlineData("snapshot save")]
    [InlineData("snapshot restore")]
    [InlineData("shard")]
    [InlineData("shard exec")]
    [InlineData("shard diff")]
    [InlineData("import")]
    public async Task Every_command_has_help_with_an_example(string command)
    {
        var result = (await RunAsync($"{command} --help")).AssertSuccess();

        Assert.Matches($@"Usage:\s+kvstore {command}", result.Output);
        Assert.Matches($@"Examples:\s+kvstore {command}", result.Output);
        Assert.Empty(result.Error);
    }

    [Fact]
    public async Task The_version_is_printed() => Assert.Matches(@"^\d+\.\d+", (await RunAsync("--version")).Output);

    [Theory]
    [InlineData("", "transfer-leader")]
    [InlineData("snapshot", "restore")]
    public async Task Without_a_command_the_help_goes_to_standard_error(string commandLine, string subcommand) =>
        (await RunAsync(commandLine)).AssertError(2, subcommand);

    [Theory]
    [InlineData("staus", "'staus'")]
    [InlineData("status --jsno", "'--jsno'")]
    [InlineData("status --node", "--node")]
    [InlineData("status --node redis://localhost:6380", "must be an HTTP address")]
    [InlineData("status --timeout", "--timeout")]
    [InlineData("status --timeout 0", "positive number of seconds")]
    [InlineData("status --timeout soon", "positive number of seconds")]
    [InlineData("transfer-leader --force", "Unrecognized option '--force'")]
    [InlineData("transfer-leader a b", "'b'")]
    [InlineData("member sync db4", "must be a list of 1 to 9")]
    [InlineData("member sync a=http://a,b=http://b --write-quorum 2", "must be from 1 to 1")]
    [InlineData("member sync a=http://a --write-quorum x", "--write-quorum")]
    [InlineData("member add db4", "Required argument 'url' missing")]
    [InlineData("member add db4 db4:8000", "must be a URL such as")]
    [InlineData("member remove db4 --max-time 0", "positive number of seconds")]
    [InlineData("eviction set --policy allkeys-lru", "Specify --db or --shared")]
    [InlineData("eviction set --db 1 --shared --policy allkeys-lru", "not both")]
    [InlineData("eviction set --db 1", "Specify --maxmemory or --policy")]
    [InlineData("eviction set --db 1 --policy lru", "must be one of the following: volatile-lru")]
    [InlineData("eviction set --shared --maxmemory lots", "such as 512mb")]
    [InlineData("member remove db4 --max-time 2w", "up to 604800")]
    [InlineData("backup lg", "Did you mean 'log'?")]
    [InlineData("backup log --snice 1h", "Did you mean '--since'?")]
    [InlineData("export --replase", "Did you mean '--replace'?")]
    [InlineData("export dump.rdb.gz", "does not write .gz files")]
    [InlineData("snapshot save -", "cannot be '-'")]
    [InlineData("snapshot restore backup.snap --data $HOME/data", "--data must be a path")]
    [InlineData("import missing.rdb.gz --to localhost:6380", "missing.rdb.gz does not exist")]
    [InlineData("import redis://localhost:1?db=2 --to localhost:1", "takes no ?options")]
    [InlineData("backup restore", "--data")]
    [InlineData("backup restore --data d --time 2026-03-01T09:30:00", "has no time zone")]
    [InlineData("backup restore --data d --time 03/01/2026", "must be a time such as")]
    [InlineData("backup restore --data d --time 5m --index 7", "not both")]
    [InlineData("backup restore --data d --index last", "--index must be a whole number")]
    [InlineData("backup log --limit 0", "--limit must be a whole number")]
    [InlineData("snapshot save", "Required argument 'file' missing")]
    [InlineData("snapshot save --node localhost:8000 --data data backup.snap", "not both")]
    [InlineData("snapshot restore backup.snap", "--data")]
    [InlineData("import localhost:6379", "--to")]
    [InlineData("import localhost:6379 --to http://localhost:8000", "--to must be a Redis address")]
    [InlineData("import missing.rdb --to localhost:6380", "missing.rdb does not exist")]
    [InlineData("import http://localhost --to localhost:6380", "The source must be")]
    public async Task Invalid_arguments_are_a_usage_error_that_points_to_the_help(string commandLine, string error)
    {
        var result = await RunAsync(commandLine);

        result.AssertError(2, error);
        Assert.Matches("Run 'kvstore[a-z -]* --help'", result.Error);
    }

    [Theory]
    [InlineData("eviction set --database 1 --maxmemory 1Gi --maxmemory-policy ALLKEYS_LRU")]
    [InlineData("eviction set --shared --maxmemory Default --timeout 1m30s")]
    [InlineData("member remove db4 --max-time 5m")]
    public async Task Values_are_accepted_as_people_spell_them(string commandLine) =>
        (await RunAsync($"{commandLine} --node 127.0.0.1:{FreePort.Next()}")).AssertError(1, "Start the cluster");

    [Fact]
    public async Task A_tilde_that_no_shell_has_expanded_is_the_home_directory()
    {
        var name = Path.GetRandomFileName();
        var home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);

        (await RunAsync($"snapshot restore ~/{name} --data unused")).AssertError(1, $"{home}/{name} does not exist");
        (await RunAsync($"backup list --url=~/{name}")).AssertError(1, Path.Combine(home, name));
    }

    [Theory]
    [InlineData("NODES", "nonsense")]
    [InlineData("TLS_CA_CERT_FILE", "no-such-file.pem")]
    [InlineData("CLUSTER_SECRET_FILE", "no-such-secret")]
    public async Task An_invalid_environment_variable_is_a_usage_error(string name, string value)
    {
        var result = await KvStoreCli.RunAsync(["transfer-leader"], new() { [name] = value }, TestRun.Token);

        result.AssertError(2, name);
        Assert.False(File.Exists(value)); // Unlike a node, the tool must not generate a missing secret file.
    }

    private static Task<CliResult> RunAsync(string commandLine) =>
        KvStoreCli.RunAsync(commandLine.Split(' ', StringSplitOptions.RemoveEmptyEntries));
}
