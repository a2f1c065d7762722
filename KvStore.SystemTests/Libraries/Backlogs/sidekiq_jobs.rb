# Sidekiq with tens of thousands of jobs. The argument names the case to run.
require 'sidekiq'
require 'sidekiq/api'

Redis.silence_deprecations = true

# After its default of 5 s, the client would send the request again, which a busy test machine must not cause.
Sidekiq.configure_client { |config| config.redis = { url: ENV.fetch('KVSTORE_URL'), network_timeout: 60 } }

# The jobs are scheduled by one ZADD with two arguments for each.
def push_bulk
  count = 50_000
  arguments = Array.new(count) { |number| [number] }

  ids = Sidekiq::Client.push_bulk('class' => 'SendMail', 'args' => arguments, 'at' => Time.now.to_f + 3600)

  scheduled = Sidekiq::ScheduledSet.new
  raise "#{scheduled.size} jobs are scheduled" unless scheduled.size == count
  raise 'The scheduled jobs differ' unless scheduled.to_h { |job| [job.jid, job.args] } == ids.zip(arguments).to_h
end

send(ARGV.fetch(0))
