namespace KvStore.Tests.Cli;

/// <summary>How <c>kvstore import</c> lists and copies ACL users.</summary>
public sealed class ImportUsersTests : IAsyncLifetime
{
    private const string Hash = "#30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4"; // Of "pw".

    // As Valkey 9.1 lists them.
    private const string OpenDefault = "user default on nopass sanitize-payload ~* &* alldbs +@all";
    private const string OneDatabase = $"user one on sanitize-payload {Hash} ~* resetchannels db=1 +@all";

    private const string Shop = $"user shop on sanitize-payload {Hash} ~shop:* resetchannels &shop:* alldbs +@all "
        + "-@dangerous (%R~other:* resetchannels alldbs -@all +get)";

    private readonly TemporaryFolder _folder = new();
    private TestCluster _target = null!;

    private string Target => $"127.0.0.1:{_target.GetRedisPort("leader")}";

    public async ValueTask InitializeAsync() => _target = await TestCluster.StartAsync(new() { Size = 1 });

    public async ValueTask DisposeAsync()
    {
        await _target.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_users_and_settings_of_a_server_are_listed_and_the_advice_copies_the_users()
    {
        await using var source = await TestCluster.StartAsync(new() { Size = 1 });
        Assert.Equal("+OK", await source.Leader.ExecuteAsync("ACL SETUSER shop on >pw ~shop:* +@read"));
        Assert.Equal("+OK", await source.Leader.ExecuteAsync("CONFIG SET maxmemory-policy allkeys-lru"));
        string[] import = ["import", $"valkey://127.0.0.1:{source.GetRedisPort("leader")}", "--to", Target, "--once"];

        var keys = (await KvStoreCli.RunAsync(import)).AssertSuccess().Output;
        Assert.Equal("*1 $7 default", await _target.Leader.ExecuteAsync("ACL USERS"));
        (await KvStoreCli.RunAsync([.. import, "--users"])).AssertSuccess();

        Assert.Matches(@"^Skipped:\s+the ACL users shop; .* --users\s+.*CONFIG SET maxmemory-policy allkeys-lru", keys);
        Assert.Equal(await source.Leader.ExecuteAsync("ACL LIST"), await _target.Leader.ExecuteAsync("ACL LIST"));
    }

    [Theory]
    [InlineData("utf-8", "\r\n")]
    [InlineData("utf-16", "\n")]
    public async Task An_ACL_file_replaces_users_whatever_editor_has_saved_it(string encoding, string newline)
    {
        await _target.Leader.ExecuteAsync("ACL SETUSER shop on >old ~*");
        string[] lines = ["# The shop", "", $"  {Shop} ", "user\tcasă\ton  >parolă +ping", OpenDefault];

        var result = await ImportAsync(string.Join(newline, lines), Encoding.GetEncoding(encoding));

        Assert.Matches(@"default: it has no password.*\s+Imported .* shop, casă\.", result.AssertSuccess().Output);
        using var client = await _target.Leader.ConnectRedisAsync();
        Assert.StartsWith("-WRONGPASS", await client.ExecuteAsync("AUTH shop old"), StringComparison.Ordinal);
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH casă parolă"));
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH shop pw"));
        Assert.Equal(":0", await client.ExecuteAsync("EXISTS shop:city"));
        Assert.StartsWith("-NOPERM", await client.ExecuteAsync("SET other:city v"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_default_user_is_disabled_only_once_all_others_are_imported()
    {
        var failed = (await ImportAsync($"user default off\n{OneDatabase}\n{Shop}")).AssertExitCode(3).Output;
        Assert.Equal("*2 $7 default $4 shop", await _target.Leader.ExecuteAsync("ACL USERS"));
        (await ImportAsync($"user default off\n{Shop}")).AssertSuccess();

        Assert.Matches(@"the user one: .*'db=1'.* limited to some databases.*\s+the user default: .*lock", failed);
        Assert.StartsWith("-NOAUTH", await _target.Leader.ExecuteAsync("GET k"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("user a on\nrequirepass s3cret", "Line 2 is not of the form")]
    [InlineData("user a on\n\nuser a off >s3cret", "Line 3 repeats a user")]
    [InlineData("# Nobody", "has no users")]
    public async Task An_invalid_file_imports_no_user(string content, string error)
    {
        var result = await ImportAsync(content);

        result.AssertError(1, error);
        Assert.DoesNotContain("s3cret", result.Error, StringComparison.Ordinal);
        Assert.Equal("*1 $7 default", await _target.Leader.ExecuteAsync("ACL USERS"));
    }

    private async Task<CliResult> ImportAsync(string content, Encoding? encoding = null)
    {
        var path = Path.Combine(_folder.Path, "users.acl");
        await File.WriteAllTextAsync(path, content, encoding ?? Encoding.ASCII, TestRun.Token);
        return await KvStoreCli.RunAsync("import", path, "--to", Target);
    }
}
