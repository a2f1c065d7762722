using KvStore.Backup;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Backup;

/// <summary>How an <c>azblob://</c> URL and the connection string are read. No test here makes a request.</summary>
public sealed class AzureSettingsTests
{
    private const string Setting = "AZURE_STORAGE_CONNECTION_STRING";
    private const string Secret = "hunter22";
    private const string Account = "https://shop.blob.example";
    private const string Emulator = "http://127.0.0.1:5000/devstoreaccount1";

    [Theory]
    [InlineData("azblob://backups", "azblob://backups")]
    [InlineData("AZBLOB://my-backups/shop/env=prod/", "azblob://my-backups/shop/env=prod")]
    public void A_URL_names_a_container_and_a_prefix(string url, string location)
    {
        using var target = BackupTarget.Create(url, CreateVariables(Account).GetValueOrDefault);

        Assert.Equal(location, target.Location);
    }

    [Theory]
    [InlineData($"AccountName=shop;AccountKey={Secret};EndpointSuffix=example", Account, false)]
    [InlineData($"BlobEndpoint={Account}/;SharedAccessSignature=sv=2025-11-05&sig={Secret}", Account, false)]
    [InlineData($"{Account}/?sv=2025-11-05&sig={Secret}", Account, false)]
    [InlineData($"\"AccountName=shop;AccountKey={Secret};EndpointSuffix=example\"", Account, false)]
    [InlineData($"{Account}/backups?sv=2025-11-05&sig={Secret}", Account, false)]
    [InlineData("UseDevelopmentStorage=true", "http://127.0.0.1:10000/devstoreaccount1", false)]
    [InlineData($"{Account}/", Account, true)]

    // Aspire's blob containers, in Azure and in the emulator.
    [InlineData($"Endpoint={Account}/;ContainerName=backups", Account, true)]
    [InlineData(
        $"DefaultEndpointsProtocol=http;AccountName=devstoreaccount1;AccountKey={Secret};BlobEndpoint={Emulator};"
        + ";ContainerName=backups",
        Emulator,
        false)]
    public void A_connection_string_names_the_account_and_how_to_sign_in(string text, string url, bool usesIdentity)
    {
        var account = AzureStorageAccount.Parse(text, "backups");

        Assert.Equal($"{url}/backups", account.ContainerUrl.AbsoluteUri);
        Assert.Equal(usesIdentity, account.ConnectionString is null);
        Assert.Equal(text.Contains(Secret, StringComparison.Ordinal), account.Secrets.Contains(Secret));
    }

    [Theory]
    [InlineData("", "set for azblob://")]
    [InlineData(Secret, "is not NAME=VALUE")]
    [InlineData($"AccountName=shop;AccountKey={Secret};AccountKey={Secret}", "is repeated")]
    [InlineData($"AccountName=shop;AccountKey={Secret}!", "AccountKey in Base64")]
    [InlineData($"AccountName=shop;AccountKey={Secret};Key={Secret}", "no unknown field")]
    [InlineData($"AccountKey={Secret}", "needs AccountName")]
    [InlineData($"https://shop:{Secret}@shop.blob.example", "not that of an account or a container")]
    [InlineData($"{Account}/backups/shop?sig={Secret}", "not that of an account or a container")]
    [InlineData($"{Account}/other?sig={Secret}", "names another container")]
    [InlineData($"Endpoint={Account};ContainerName=other", "names another container")]
    [InlineData($"AccountName=a;AccountKey={Secret};BlobEndpoint=http://azurite:5000/a", "needs an IP address")]
    [InlineData(Emulator, "token needs TLS")]
    public async Task A_node_and_the_tool_refuse_a_connection_string_without_repeating_it(string text, string cause)
    {
        var variables = CreateVariables(text);
        var settings = new SettingsReader(variables.GetValueOrDefault);

        Assert.Null(BackupOptions.Read(settings));
        var tool = (await KvStoreCli.RunAsync(["backup", "list"], variables, TestRun.Token)).AssertExitCode(2);

        Assert.All([Assert.Single(settings.Errors), tool.Error], message =>
        {
            Assert.Contains(Setting, message, StringComparison.Ordinal);
            Assert.True(message.Contains(cause, StringComparison.Ordinal), message);
            Assert.DoesNotContain(Secret, message, StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData("azblob://")]
    [InlineData("azblob:/backups")]
    [InlineData("azblob//backups")]
    [InlineData("azblob://Backups")]
    [InlineData("azblob://my--backups")]
    [InlineData("azblob://shop.blob.example/backups")]
    [InlineData($"azblob://backups/shop?sig={Secret}")]
    [InlineData($"{Account}/backups?sig={Secret}")]
    public void A_mistyped_URL_is_refused_without_repeating_it(string url)
    {
        var settings = new SettingsReader(CreateVariables(Account, url).GetValueOrDefault);

        Assert.Null(BackupOptions.Read(settings));

        var error = Assert.Single(settings.Errors);
        Assert.Matches($"^BACKUP_URL is .*azblob://container/prefix.*{Setting}", error);
        Assert.DoesNotContain(Secret, error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(null, true)]
    [InlineData("ManagedIdentityCredential", false)]
    public void The_metadata_service_is_asked_only_if_the_operator_says_so(string? credentials, bool isExcluded)
    {
        var options =
            AzureBlobSettings.GetIdentityOptions(name => name == "AZURE_TOKEN_CREDENTIALS" ? credentials : null);

        Assert.Equal(isExcluded, options.ExcludeManagedIdentityCredential);
    }

    private static Dictionary<string, string?> CreateVariables(string account, string url = "azblob://backups") =>
        new() { ["BACKUP_URL"] = url, [Setting] = account };
}
