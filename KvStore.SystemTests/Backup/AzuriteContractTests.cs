using Azure.Storage.Sas;
using KvStore.Backup;
using KvStore.Tests.Backup;

namespace KvStore.SystemTests.Backup;

/// <summary>The contract of a target, and the errors that an operator can cause, against Azurite.</summary>
public sealed class AzuriteContractTests(AzuriteServer server) : BackupTargetContract, IClassFixture<AzuriteServer>
{
    private const int PageSize = 100;

    private const BlobContainerSasPermissions ToolPermissions =
        BlobContainerSasPermissions.Read | BlobContainerSasPermissions.List;

    private readonly string _url = server.CreateUrl();

    protected override int ManyObjects => (3 * PageSize) + 1;

    [Fact]
    public async Task A_wrong_key_is_explained()
    {
        using var target = Connect(_url, server.ConnectionString.Replace(server.Secret, "d3Jvbmc="));

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "denied access");
        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), "denied access");
        await AssertFailsAsync(target.PutAsync("object", new byte[5_000_000], TestRun.Token), "denied access");
    }

    [Fact]
    public async Task A_missing_container_is_not_mistaken_for_an_empty_one()
    {
        const string Expected = "has no container 'missing'";
        using var target = Connect("azblob://missing/prefix", server.ConnectionString);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), Expected);
        await AssertFailsAsync(target.GetAsync("object", TestRun.Token), Expected);
        await AssertFailsAsync(target.PutAsync("object", new byte[1], TestRun.Token), Expected);
        await AssertFailsAsync(target.DeleteAsync("object", TestRun.Token), Expected);
    }

    [Fact]
    public async Task The_permissions_of_a_SAS_that_the_guide_names_suffice()
    {
        using var node = ConnectWithSas(
            ToolPermissions | BlobContainerSasPermissions.Write | BlobContainerSasPermissions.Delete, validHours: 1);
        using var tool = ConnectWithSas(ToolPermissions, validHours: 1);

        await node.PutAsync("object", "content"u8.ToArray(), TestRun.Token);
        Assert.Equal([new BackupObject("object", 7)], await tool.ListAsync("", TestRun.Token));
        Assert.Equal("content"u8.ToArray(), await tool.GetAsync("object", TestRun.Token));
        await AssertFailsAsync(tool.DeleteAsync("object", TestRun.Token), "may read, write, delete and list");
        await node.DeleteAsync("object", TestRun.Token);

        Assert.Empty(await node.ListAsync("", TestRun.Token));
    }

    [Fact]
    public async Task An_expired_SAS_is_explained()
    {
        using var target = ConnectWithSas(ToolPermissions, validHours: -1);

        await AssertFailsAsync(target.ListAsync("", TestRun.Token), "that the SAS has not expired");
    }

    private protected override IBackupTarget CreateTarget(string name) => new AzureBlobTarget(
        AzureBlobSettings.Parse($"{_url}/{name}", server.Variables.GetValueOrDefault) with { PageSize = PageSize });

    private static IBackupTarget Connect(string url, string connectionString) =>
        BackupTarget.Create(url, name => name == AzuriteServer.ConnectionSetting ? connectionString : null);

    private IBackupTarget ConnectWithSas(BlobContainerSasPermissions permissions, int validHours) => Connect(
        _url, server.Container.GenerateSasUri(permissions, DateTimeOffset.UtcNow.AddHours(validHours)).AbsoluteUri);

    private async Task AssertFailsAsync(Task operation, string expected)
    {
        var error = await Assert.ThrowsAsync<BackupTargetException>(() => operation);
        Assert.True(error.Message.Contains(expected, StringComparison.Ordinal), error.Message);
        Assert.DoesNotContain(server.Secret, error.ToString(), StringComparison.Ordinal);
        Assert.DoesNotContain("sig=", error.ToString(), StringComparison.Ordinal);
    }
}
