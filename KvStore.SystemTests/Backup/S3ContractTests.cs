using KvStore.Backup;
using KvStore.Tests.Backup;

namespace KvStore.SystemTests.Backup;

/// <summary>The contract of a target, and the errors that an operator can cause, against a real S3 server.</summary>
public abstract class S3ContractTests(S3Server server) : BackupTargetContract
{
    private readonly string _url = server.CreateUrl();

    [Theory]
    [InlineData("AWS_SECRET_ACCESS_KEY", "wrong", "denied access")]
    [InlineData("AWS_ACCESS_KEY_ID", "unknown", "denied access")]
    [InlineData("AWS_ENDPOINT_URL", "http://127.0.0.1:1", "the connection to http://127.0.0.1:1 failed")]
    public async Task A_wrong_setting_is_explained(string name, string value, string expected)
    {
        var variables = server.Variables;
        variables[name] = value;
        using var target = BackupTarget.Create(_url, variables.GetValueOrDefault);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), expected);
        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), expected);
        await AssertFailsAsync(target.PutAsync("object", new byte[5_000_000], TestRun.Token), expected);
    }

    [Fact]
    public async Task A_missing_bucket_is_not_mistaken_for_an_empty_one()
    {
        using var target = BackupTarget.Create("s3://missing/prefix", server.Variables.GetValueOrDefault);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "has no bucket 'missing'");
        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "has no bucket 'missing'");
    }

    private protected override IBackupTarget CreateTarget(string name) =>
        BackupTarget.Create($"{_url}/{name}", server.Variables.GetValueOrDefault);

    private static async Task AssertFailsAsync(Task operation, string expected)
    {
        var error = await Assert.ThrowsAsync<BackupTargetException>(() => operation);
        Assert.True(error.Message.Contains(expected, StringComparison.Ordinal), error.Message);
        Assert.DoesNotContain(S3Server.SecretAccessKey, error.ToString(), StringComparison.Ordinal);
    }
}

public sealed class RcloneContractTests(RcloneServer server) : S3ContractTests(server), IClassFixture<RcloneServer>;

public sealed class SeaweedContractTests(SeaweedServer server) : S3ContractTests(server), IClassFixture<SeaweedServer>;
