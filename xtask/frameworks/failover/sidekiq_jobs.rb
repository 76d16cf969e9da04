# frozen_string_literal: true

# Sidekiq through Sentinel: this process adds jobs, and a worker does them.
# The driver's side is described in xtask/src/frameworks/subject.rs.

require 'sidekiq'

$stdout.sync = true
sentinels = ENV.fetch('NODES').split.map { |node| { host: node.split(':')[0], port: Integer(node.split(':')[1]) } }
redis = { url: 'redis://mymaster', sentinels: sentinels }
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }

# Tells the driver that it has run.
class Job
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("done #{number}\n")
  end
end

unless Sidekiq.server?
  spawn('sidekiq', '--require', __FILE__, '--concurrency', '2', in: File::NULL)
  $stdin.each_line(chomp: true) do |number|
    Job.perform_async(number)
    $stdout.write("ok #{number}\n")
  rescue StandardError => e
    $stdout.write("error #{number} #{e.inspect}\n")
  end
end
