using KvStore.Analysis.Common;
using Npgsql;

namespace KvStore.Benchmarks.Search;

/// <summary>One PostgreSQL server, which fsyncs each commit. It refuses to run as root.</summary>
/// <param name="memoryMb">Its shared buffers.</param>
internal sealed class PostgresServer(string name, int memoryMb) : LocalCluster(name, followers: 0)
{
    public const string Executable = "postgres";

    public string ConnectionString => $"Host=127.0.0.1;Port={Nodes[0].Port};Username=postgres";

    protected override ServerProcess StartNode(int index, string directory)
    {
        var data = Path.Combine(directory, "data");
        if (!Directory.Exists(data)
            && Process.RunAndCaptureText("initdb", ["--username=postgres", "--encoding=UTF8", "--no-locale", data])
                is { ExitStatus.ExitCode: not 0 } failed)
        {
            throw new AnalysisException($"initdb failed. {failed.StandardError}");
        }

        return new ServerProcess(
            directory,
            [
                Executable, "-D", data, "-p", $"{Nodes[0].Port}", "-k", "", $"--shared_buffers={memoryMb}MB",
                "--maintenance_work_mem=1GB", "--max_wal_size=4GB", "--random_page_cost=1.1", "--jit=off",
                "--max_parallel_workers_per_gather=0", "--dynamic_shared_memory_type=mmap",
            ]);
    }

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        try
        {
            await using var connection = new NpgsqlConnection($"{ConnectionString};Pooling=false");
            await connection.OpenAsync(cancellationToken);
            return true;
        }
        catch (NpgsqlException)
        {
            return false;
        }
    }
}
