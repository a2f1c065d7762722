using Azure;
using Azure.Identity;
using Azure.Storage.Blobs;
using Azure.Storage.Blobs.Models;

namespace KvStore.Backup;

/// <summary>Keeps objects as block blobs, under a prefix of a container in Azure Blob Storage.</summary>
/// <remarks>It uses Put Blob, Get Blob, List Blobs and Delete Blob, and never creates the container.</remarks>
internal sealed class AzureBlobTarget(AzureBlobSettings settings)
    : RemoteTarget(AzureBlobSettings.Scheme + settings.Container, settings.Prefix, settings.Timeout)
{
    // The SDK's five retries would take about as long as the timeout, whose message would then hide the cause.
    private const int MaxRetries = 3;

    // The SDK's default is its newest version, which Azurite refuses, as do the regions that do not have it yet.
    private const BlobClientOptions.ServiceVersion ApiVersion = BlobClientOptions.ServiceVersion.V2025_11_05;

    private BlobContainerClient? _client;

    protected override string Server => settings.Account.ContainerUrl.GetLeftPart(UriPartial.Authority);

    protected override IEnumerable<string?> Secrets => settings.Account.Secrets;

    // An invalid variable of the identity makes its constructor throw, which a request reports like any other failure.
    private BlobContainerClient Client => LazyInitializer.EnsureInitialized(ref _client, CreateClient);

    /// <summary>Does nothing: all clients of the SDK share one pool of connections.</summary>
    public override void Dispose()
    {
    }

    // Unlike the overloads without options, this one does not send If-None-Match.
    protected override Task PutObjectAsync(string key, ArraySegment<byte> content, IdleTimeout timeout) =>
        Client.GetBlobClient(key)
            .UploadAsync(OpenRead(content), new BlobUploadOptions { ProgressHandler = timeout }, timeout.Token);

    protected override async Task<byte[]?> GetObjectAsync(string key, IdleTimeout timeout)
    {
        try
        {
            var response = await Client.GetBlobClient(key).DownloadStreamingAsync(cancellationToken: timeout.Token);
            using var blob = response.Value;
            return await ReadBodyAsync(blob.Content, blob.Details.ContentLength, timeout);
        }
        catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobNotFound)
        {
            return null;
        }
    }

    protected override IAsyncEnumerable<IEnumerable<BackupObject>> ListPagesAsync(string prefix, IdleTimeout timeout)
    {
        var options = new GetBlobsOptions { Prefix = prefix, Traits = BlobTraits.Metadata };
        return Client.GetBlobsAsync(options, timeout.Token)
            .AsPages(pageSizeHint: settings.PageSize)
            .Select(page => page.Values
                .Where(blob => !IsDirectory(blob))
                .Select(blob => new BackupObject(blob.Name, blob.Properties.ContentLength ?? 0)));
    }

    // DeleteIfExistsAsync would also succeed without the container.
    protected override async Task DeleteObjectAsync(string key, IdleTimeout timeout)
    {
        try
        {
            await Client.DeleteBlobAsync(key, cancellationToken: timeout.Token);
        }
        catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobNotFound)
        {
            // The blob is gone, as the caller wants.
        }
    }

    protected override string Explain(Exception exception) => exception switch
    {
        AggregateException { InnerExceptions: [.., var lastAttempt] } => Explain(lastAttempt),
        RequestFailedException { ErrorCode: "ContainerNotFound" } =>
            $"{Server} has no container '{settings.Container}'. Create the container, or correct the URL.",
        RequestFailedException { Status: 401 or 403 } e =>
            $"{Server} denied access ({e.ErrorCode}). {AccessAdvice} Also check the account's firewall.",
        RequestFailedException { ErrorCode: "ServerBusy" } =>
            $"{Server} is throttling requests (ServerBusy). If that lasts, give the backups an account of their own.",
        RequestFailedException { Status: 0 } e =>
            $"the connection to {Server} failed. Check {AzureStorageAccount.Setting} and the network. "
            + e.GetBaseException().Message,

        // The further lines have the response's headers and body.
        RequestFailedException e => $"{Server} answered {e.Status} {e.ErrorCode}. {e.Message.Split('\r', '\n')[0]}",
        AuthenticationFailedException e =>
            "no Microsoft Entra identity could sign in. Provide a workload identity, run 'az login', set "
            + "AZURE_TOKEN_CREDENTIALS=ManagedIdentityCredential, or put a key or a SAS in "
            + $"{AzureStorageAccount.Setting}. {e.Message.ReplaceLineEndings(" ")}",
        _ => exception.Message,
    };

    private string AccessAdvice => settings.Account.ConnectionString is null
        ? "Give the identity the role Storage Blob Data Contributor on the container."
        : $"Check the key in {AzureStorageAccount.Setting} and this machine's clock, or that the SAS has not expired "
            + "and may read, write, delete and list.";

    // An account with a hierarchical namespace lists each directory as an empty blob.
    private static bool IsDirectory(BlobItem blob) =>
        blob.Metadata is { } metadata && metadata.TryGetValue("hdi_isfolder", out var value) && value == "true";

    private BlobContainerClient CreateClient()
    {
        // The SDK's own timeout would also cancel a slow upload that is making progress.
        var options = new BlobClientOptions(ApiVersion)
        {
            Retry = { MaxRetries = MaxRetries, Delay = settings.RetryDelay, NetworkTimeout = Timeout.InfiniteTimeSpan },
        };
        if (settings.Transport is { } transport)
        {
            options.Transport = transport;
        }

        return settings.Account.ConnectionString is { } connectionString
            ? new BlobContainerClient(connectionString, settings.Container, options)
            : new BlobContainerClient(settings.Account.ContainerUrl, settings.CreateIdentity(), options);
    }
}
