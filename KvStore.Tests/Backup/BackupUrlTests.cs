using KvStore.Backup;

namespace KvStore.Tests.Backup;

/// <summary>How <c>BACKUP_URL</c> and the <c>AWS_*</c> variables are read.</summary>
public sealed class BackupUrlTests
{
    [Fact]
    public void A_path_and_a_file_URL_name_a_directory()
    {
        var directory = Path.Combine(Path.GetTempPath(), "my backups");

        Assert.Equal(directory, GetLocation($"{directory}/"));
        Assert.Equal(directory, GetLocation(new Uri(directory).AbsoluteUri));
        Assert.Equal(Path.GetFullPath("backups"), GetLocation("backups"));
    }

    [Theory]
    [InlineData("s3://bucket", "bucket", "")]
    [InlineData("s3://bucket/", "bucket", "")]
    [InlineData("S3://my.bucket/shop/env=prod/", "my.bucket", "shop/env=prod/")]
    public void An_S3_URL_names_a_bucket_and_a_prefix(string url, string bucket, string prefix) =>
        Assert.Equal(new S3Settings(bucket, prefix), S3Settings.Parse(url, _ => null));

    [Theory]
    [InlineData("s3://")]
    [InlineData("s3:/bucket")]
    [InlineData("s3//bucket")]
    [InlineData("s3://host:9000/bucket")]
    [InlineData("s3://id:hunter2@bucket")]
    [InlineData("s3://bucket/a//b")]
    [InlineData("s3://bucket/a?region=eu-west-1")]
    [InlineData("gs://bucket")]
    [InlineData("https://s3.example.com/bucket")]
    public void A_mistyped_URL_is_refused_without_repeating_it(string url)
    {
        var error = Assert.Throws<BackupSettingException>(() => GetLocation(url));

        Assert.Equal("BACKUP_URL", error.Name);
        Assert.DoesNotContain("hunter2", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("AWS_ENDPOINT_URL", "minio:9000", "AWS_ENDPOINT_URL")]
    [InlineData("AWS_ENDPOINT_URL_S3", "http://id:secret@minio", "AWS_ENDPOINT_URL_S3")]
    [InlineData("AWS_REGION", "eu west", "AWS_REGION")]
    [InlineData("AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY")]
    public void An_invalid_variable_is_named(string name, string value, string expectedName)
    {
        var error = Assert.Throws<BackupSettingException>(
            () => BackupTarget.Create("s3://bucket", setting => setting == name ? value : null));

        Assert.Equal(expectedName, error.Name);
    }

    private static string GetLocation(string url)
    {
        using var target = BackupTarget.Create(url, _ => null);
        return target.Location;
    }
}
