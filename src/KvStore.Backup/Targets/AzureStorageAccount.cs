using Azure.Storage.Blobs;

namespace KvStore.Backup;

/// <summary>The address of an Azure storage account, and its key or shared access signature (SAS), if any.</summary>
/// <remarks>It is not a record, because a record's text would contain the secrets.</remarks>
internal sealed class AzureStorageAccount
{
    /// <summary>The setting with the connection string, which the Azure CLI reads too.</summary>
    public const string Setting = "AZURE_STORAGE_CONNECTION_STRING";

    private const string Forms = "the storage account's connection string, a URL with a SAS or, for a Microsoft Entra "
        + "identity, a URL such as https://ACCOUNT.blob.core.windows.net";

    private const string EndpointField = "BlobEndpoint";
    private const string KeyField = "AccountKey";
    private const string SasField = "SharedAccessSignature";

    private static readonly string[] CredentialFields = [KeyField, SasField, "UseDevelopmentStorage"];

    private AzureStorageAccount(Uri containerUrl, string? connectionString, IReadOnlyList<string> secrets)
    {
        ContainerUrl = containerUrl;
        ConnectionString = connectionString;
        Secrets = secrets;
    }

    /// <summary>The URL of the container with the backups, without a SAS.</summary>
    public Uri ContainerUrl { get; }

    /// <summary>The connection string as the SDK takes it; null if the account needs an identity.</summary>
    public string? ConnectionString { get; }

    /// <summary>The key, and the signature of the SAS in each spelling that a server may quote.</summary>
    public IReadOnlyList<string> Secrets { get; }

    /// <summary>
    /// Reads a connection string of Azure, a URL, or one of Aspire's, which can have the fields <c>Endpoint</c> and
    /// <c>ContainerName</c>.
    /// </summary>
    /// <param name="container">The container with the backups. The text must not name another.</param>
    /// <exception cref="BackupSettingException">The text is null or invalid.</exception>
    public static AzureStorageAccount Parse(string? text, string container)
    {
        text = text?.Trim('"', '\''); // The Azure CLI prints it as JSON.
        var fields = ReadFields(text ?? throw Refuse($"set for {AzureBlobSettings.Scheme}, to {Forms}"));
        fields.Remove("ContainerName", out var namedContainer);
        var endpoint = fields.TryGetValue(EndpointField, out var address) ? ReadEndpoint(address, fields) : null;
        string?[] named = [namedContainer, endpoint?.BlobContainerName];
        if (named.Any(name => !string.IsNullOrEmpty(name) && name != container))
        {
            throw Refuse(
                $"for the container '{container}' of the backups or for its whole account, but it names another "
                + "container. A URL with the account in its path, as Azurite's, needs an IP address or port 10000");
        }

        if (endpoint is not null && fields.Count == 1)
        {
            endpoint.BlobContainerName = container;
            return endpoint.Scheme == Uri.UriSchemeHttps
                ? new AzureStorageAccount(endpoint.ToUri(), connectionString: null, secrets: [])
                : throw Refuse("an https URL, or have a key or a SAS, because an identity's token needs TLS");
        }

        var connectionString = string.Join(';', fields.Select(field => $"{field.Key}={field.Value}"));
        var url = GetContainerUrl(connectionString, container);
        return CredentialFields.Any(fields.ContainsKey)
            ? new AzureStorageAccount(url, connectionString, [.. ListSecrets(fields)])
            : throw Refuse($"{Forms}. It has neither {KeyField} nor {SasField}");
    }

    private static BackupSettingException Refuse(string expected) => new(Setting, expected);

    private static Dictionary<string, string> ReadFields(string text)
    {
        var isUrl = text.StartsWith("http", StringComparison.OrdinalIgnoreCase);
        var fields = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        var items = (isUrl ? $"{EndpointField}={text}" : text)
            .Split(';', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        foreach (var item in items)
        {
            if (item.Split('=', 2) is not [var name, [_, ..] value] || !fields.TryAdd(GetAzureName(name), value))
            {
                throw Refuse($"{Forms}. One of its fields is repeated, or is not NAME=VALUE");
            }
        }

        return fields;

        static string GetAzureName(string name) =>
            name.Equals("Endpoint", StringComparison.OrdinalIgnoreCase) ? EndpointField : name;
    }

    // Moves a SAS from the URL to its own field.
    private static BlobUriBuilder ReadEndpoint(string address, Dictionary<string, string> fields)
    {
        var parts = address.Split('?', 2);
        if (!Uri.TryCreate(parts[0], UriKind.Absolute, out var url)
            || url is not { Scheme: "http" or "https", UserInfo: "", Fragment: "" }
            || new BlobUriBuilder(url) is not { BlobName: null or "" } endpoint
            || (parts is [_, var sas] && !fields.TryAdd(SasField, sas)))
        {
            throw Refuse($"{Forms}. Its URL is not that of an account or a container");
        }

        fields[EndpointField] = parts[0];
        return endpoint;
    }

    private static Uri GetContainerUrl(string connectionString, string container)
    {
        try
        {
            return new Uri(new BlobContainerClient(connectionString, container).Uri.GetLeftPart(UriPartial.Path));
        }
        catch (Exception e) when (e is FormatException or ArgumentException)
        {
            // The SDK's message could quote a field.
            throw Refuse(
                $"{Forms}. It needs AccountName with an {KeyField} in Base64, or {EndpointField} with a {SasField}, "
                + "and no unknown field");
        }
    }

    private static IEnumerable<string> ListSecrets(Dictionary<string, string> fields)
    {
        const string Signature = "sig=";
        var signatures = fields.GetValueOrDefault(SasField, "").Split('?', '&')
            .Where(parameter => parameter.StartsWith(Signature, StringComparison.OrdinalIgnoreCase))
            .Select(parameter => parameter[Signature.Length..]);
        foreach (var secret in signatures.Append(fields.GetValueOrDefault(KeyField, "")))
        {
            var decoded = Uri.UnescapeDataString(secret);
            yield return secret;
            yield return decoded;
            yield return Uri.EscapeDataString(decoded);
        }
    }
}
