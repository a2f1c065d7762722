using System.Text.RegularExpressions;
using Azure.Core;
using Azure.Core.Pipeline;
using Azure.Identity;

namespace KvStore.Backup;

/// <summary>Where an <see cref="AzureBlobTarget"/> stores its objects, and how it connects.</summary>
/// <param name="Prefix">What precedes each object's name in its blob's name: empty, or ending with a slash.</param>
/// <param name="CreateIdentity">Creates the Microsoft Entra credential for an account without a key or a SAS.</param>
internal sealed partial record AzureBlobSettings(
    AzureStorageAccount Account, string Container, string Prefix, Func<TokenCredential> CreateIdentity)
{
    public const string Scheme = "azblob://";

    /// <summary>How long a request may go without progress.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The wait before the first retry of a request. It doubles with each further one.</summary>
    public TimeSpan RetryDelay { get; init; } = TimeSpan.FromSeconds(0.8);

    /// <summary>The most blobs on a page of a listing. The default is the service's limit.</summary>
    public int PageSize { get; init; } = 5_000;

    /// <summary>Sends the requests in a test; null for the SDK's HTTP client.</summary>
    public HttpPipelineTransport? Transport { get; init; }

    /// <summary>Reads an <c>azblob://</c> URL and the account's connection string. Does no I/O.</summary>
    /// <exception cref="BackupSettingException">The URL or the connection string is invalid.</exception>
    public static AzureBlobSettings Parse(string url, Func<string, string?> getSetting)
    {
        if (RemoteUrl.Split(url, Scheme) is not var (container, prefix) || !ContainerPattern().IsMatch(container))
        {
            throw BackupSettingException.ForUrl(
                "azblob://container or azblob://container/prefix. A container's name has 3 to 63 lowercase letters, "
                + "digits and single hyphens, and a prefix has letters, digits and . _ - =. The account belongs in "
                + AzureStorageAccount.Setting);
        }

        var account = AzureStorageAccount.Parse(getSetting(AzureStorageAccount.Setting), container);
        var options = GetIdentityOptions(getSetting);
        return new AzureBlobSettings(account, container, prefix, () => new DefaultAzureCredential(options));
    }

    /// <summary>Leaves out the machine's managed identity, unless the operator has chosen the credentials.</summary>
    /// <remarks>
    /// Outside Azure, the metadata service's address takes seconds to fail, or is answered by something else. In a pod
    /// whose workload identity is missing, it would provide the identity of the machine. The SDK reads
    /// <c>AZURE_TOKEN_CREDENTIALS</c> too, and further variables such as <c>AZURE_CLIENT_ID</c>.
    /// </remarks>
    internal static DefaultAzureCredentialOptions GetIdentityOptions(Func<string, string?> getSetting) =>
        new() { ExcludeManagedIdentityCredential = getSetting("AZURE_TOKEN_CREDENTIALS") is null };

    [GeneratedRegex(@"^(?=.{3,63}\z)[a-z0-9]+(-[a-z0-9]+)*\z")]
    private static partial Regex ContainerPattern();
}
