using Azure.Storage.Blobs;

namespace KvStore.SystemTests.Backup;

/// <summary>The blob service of Azurite, Microsoft's emulator of Azure Storage.</summary>
public sealed class AzuriteServer : StorageServer
{
    public const string ConnectionSetting = "AZURE_STORAGE_CONNECTION_STRING";

    private const string Account = "devstoreaccount1";

    public override Dictionary<string, string> Variables => new() { [ConnectionSetting] = ConnectionString };

    /// <summary>The key that every Azurite has, from its documentation.</summary>
    public override string Secret =>
        "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

    public string ConnectionString => $"AccountName={Account};AccountKey={Secret};BlobEndpoint={Endpoint}/{Account}";

    /// <summary>A client of the container, with the account's key.</summary>
    public BlobContainerClient Container => new(
        ConnectionString,
        Bucket,
        new BlobClientOptions(BlobClientOptions.ServiceVersion.V2025_11_05) { Retry = { MaxRetries = 0 } });

    protected override string Scheme => "azblob";

    // Azurite saves its list of blobs only every five seconds and when it shuts down. Azure does so before it replies.
    protected override string StopSignal => "-TERM";

    protected override ProcessStartInfo CreateStartInfo() => new(
        Prerequisites.FindProgram("azurite-blob"),
        ["--blobHost", "127.0.0.1", "--blobPort", $"{Port}", "--silent", "--disableTelemetry"]);

    protected override Task CreateBucketAsync() => Container.CreateIfNotExistsAsync();
}
